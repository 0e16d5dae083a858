package kafkaclient

import (
	"errors"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func newSASL(s Properties) (mechanism sasl.Mechanism, err error) {
	login, err := parseJAAS(s["sasl.jaas.config"])
	switch s["sasl.mechanism"] {
	case "PLAIN":
		mechanism = plain.Auth{User: login.User, Pass: login.Pass}.AsMechanism()
	case "SCRAM-SHA-256":
		mechanism = login.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		mechanism = login.AsSha512Mechanism()
	default:
		return nil, errors.New("sasl.mechanism must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
	}
	return mechanism, errors.Join(err, allowOnly(s, "sasl.", "mechanism", "jaas.config"))
}

var (
	jaasOption = regexp.MustCompile(`\s+(\w+)\s*=\s*(?:"((?:[^"\\]|\\["'\\])*)"|'((?:[^'\\]|\\["'\\])*)'|([\w$.-]+))`)
	jaasEntry  = regexp.MustCompile(`^org\.apache\.kafka\.common\.security\.(?:plain\.Plain|scram\.Scram)LoginModule\s+\w+(?:` + jaasOption.String() + `)*\s*;$`)
	jaasEscape = regexp.MustCompile(`\\(.)`)
)

func parseJAAS(entry string) (scram.Auth, error) {
	values := Properties{}
	for _, m := range jaasOption.FindAllStringSubmatch(entry, -1) {
		values[m[1]] = jaasEscape.ReplaceAllString(m[2]+m[3]+m[4], "$1")
	}
	if !jaasEntry.MatchString(entry) || values["username"] == "" || values["password"] == "" {
		return scram.Auth{}, errors.New(`sasl.jaas.config must be Kafka's PlainLoginModule or ScramLoginModule, followed by 'required username="..." password="...";'`)
	}
	return scram.Auth{User: values["username"], Pass: values["password"], IsToken: strings.EqualFold(values["tokenauth"], "true")}, nil
}
