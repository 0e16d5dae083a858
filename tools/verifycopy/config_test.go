package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

const (
	baseConfig = "clusters = a, b\na->b.enabled = true\na.bootstrap.servers = SSL://a.invalid:1, [::1]:2\n"
	jaasPrefix = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	withSASL   = "security.protocol = SASL_SSL\na.sasl.mechanism = PLAIN\na.sasl.jaas.config = " + jaasPrefix + "\\\r\n  username=me password='SECRET';\r\n"
)

// connectionOf returns the settings of cluster a, and does not connect.
func connectionOf(text string) (kafkaclient.Connection, error) {
	c, err := parseConfig([]byte(baseConfig + text))
	if err != nil {
		return kafkaclient.Connection{}, err
	}
	return c.connection("a")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRefusedSettings(t *testing.T) {
	for text, want := range map[string]string{
		"b->a.enabled = true":                    "exactly one",
		"a->b.enabled = false":                   "exactly one",
		`x = \uSECRET`:                           "line 8",
		"topics = (?!x).*":                       "topics has",
		"groups.exclude = [a-z&&[^x]]":           "groups.exclude has",
		"topic.filter.class = Mine":              "topic.filter.class",
		"a.bootstrap.servers =":                  "must be set",
		"a.bootstrap.servers = me:SECRET@host:1": "HOST:PORT",
		"a.security.protocol = TLS":              "security.protocol",
		"security.providers = Mine":              "security.providers",
		"a.sasl.mechanism = GSSAPI":              "sasl.mechanism",
		"a.sasl.login.class = Mine":              "sasl.login.class",
		"a.consumer.sasl.jaas.config = SECRET":   "a.consumer.sasl.jaas.config",
		"a.ssl.truststore.location = trust.jks":  "ssl.truststore.location",
		"a.ssl.engine.factory.class = SECRET":    "ssl.engine.factory.class",
		"a.ssl.cipher.suites = X":                "ssl.cipher.suites",
		"a.ssl.enabled.protocols = TLSv1.1":      "ssl.enabled.protocols",

		"a.sasl.jaas.config = " + jaasPrefix + `username=me password="SECRET;`: "sasl.jaas.config",
		"config.providers = env\na.sasl.jaas.config = ${env:SECRET}":           "config provider",
		"ssl.keystore.type = PEM\nssl.keystore.key = SECRET":                   "private key",
		"ssl.keystore.type = PEM\nssl.keystore.key = ENCRYPTED SECRET":         "ssl.keystore.key",
		"ssl.keystore.type = PEM\nssl.keystore.location = SECRET":              "no such file",
		"ssl.truststore.type = PEM\nssl.truststore.location = /dev/null":       "no PEM certificate",
	} {
		_, err := connectionOf(withSASL + text)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("%s: got %q, want %q and no secret", text, got, want)
		}
	}
}

func TestConnection(t *testing.T) {
	for mechanism, want := range map[string]string{"PLAIN": "\x00me\x00SECRET", "SCRAM-SHA-256": "n,,n=me,", "SCRAM-SHA-512": "n,,n=me,"} {
		c, err := connectionOf(withSASL + "a.sasl.mechanism = " + mechanism)
		must(t, err)
		_, first, err := c.SASL.Authenticate(t.Context(), "")
		must(t, err)
		if c.SASL.Name() != mechanism || !strings.HasPrefix(string(first), want) || c.TLS == nil || !slices.Equal(c.Servers, []string{"a.invalid:1", "[::1]:2"}) {
			t.Errorf("%s: %+v starts with %q", mechanism, c, first)
		}
	}
	c, err := connectionOf(withSASL + "a.sasl.mechanism = GSSAPI\nverifycopy.a.bootstrap.servers = own.invalid:1")
	if err != nil || c.SASL != nil || c.Servers[0] != "own.invalid:1" {
		t.Errorf("with its own settings: %+v, %v", c, err)
	}
}

func TestFilters(t *testing.T) {
	c, err := parseConfig([]byte(baseConfig + "topics.exclude = general\na->b.topics.exclude = x.*, y\nb->a.topics = none"))
	must(t, err)
	for name, want := range map[string]bool{"general": true, "yy": true, "my.internal": true, "xx": false, "y": false, "__a": false, "b.checkpoints.internal": false} {
		if c.copies(name) != want {
			t.Errorf("copies(%q) is %t", name, !want)
		}
	}
	if !c.groups.matches("app") || c.groups.matches("connect-sink") {
		t.Error("the groups differ from MirrorMaker's default")
	}
}

func FuzzConfig(f *testing.F) {
	f.Add([]byte(baseConfig + withSASL))
	f.Fuzz(func(t *testing.T, text []byte) {
		if c, err := parseConfig(text); err == nil && c.flow.source == c.flow.target {
			t.Errorf("accepted %s", c.flow)
		}
	})
}
