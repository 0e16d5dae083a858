package kafkaclient

import (
	"strings"
	"testing"
)

const jaasPrefix = "org.apache.kafka.common.security.scram.ScramLoginModule required "

func FuzzJAAS(f *testing.F) {
	f.Add(`a\" username="b'; `)
	f.Fuzz(func(t *testing.T, password string) {
		quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(password)
		login, err := passwordLogin(Properties{"sasl.jaas.config": jaasPrefix + `username="me" password="` + quoted + `";`})
		if password != "" && (err != nil || login.User != "me" || login.Pass != password) {
			t.Errorf("got %+v, %v", login, err)
		}
	})
}
