package kafkaclient

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const supportedMechanisms = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER"

func newSASL(s Properties) (sasl.Mechanism, error) {
	key, err := s.oneOf("sasl.mechanism", "sasl.mechanisms")
	if err != nil {
		return nil, err
	}
	name := strings.ToUpper(s[key])
	if name == "AWS_MSK_IAM" || strings.Contains(s["sasl.login.callback.handler.class"], ".msk.auth.iam.") {
		return nil, fmt.Errorf("%s: MSK's IAM authentication is not supported; enable SASL/SCRAM or mutual TLS on the cluster, and use that listener", key)
	}
	switch name {
	case "PLAIN":
		login, err := passwordLogin(s)
		return plain.Auth{User: login.User, Pass: login.Pass}.AsMechanism(), err
	case "SCRAM-SHA-256":
		login, err := passwordLogin(s)
		return login.AsSha256Mechanism(), err
	case "SCRAM-SHA-512":
		login, err := passwordLogin(s)
		return login.AsSha512Mechanism(), err
	case "OAUTHBEARER":
		return newOAuth(s)
	case "", "GSSAPI":
		return nil, fmt.Errorf("%s: Kerberos (GSSAPI, the default) is not supported; use mutual TLS, or set it to %s", key, supportedMechanisms)
	default:
		return nil, fmt.Errorf("%s must be %s", key, supportedMechanisms)
	}
}

func passwordLogin(s Properties) (scram.Auth, error) {
	options, err := parseJAAS(s["sasl.jaas.config"], "plain.PlainLoginModule", "scram.ScramLoginModule")
	if err != nil {
		return scram.Auth{}, err
	}
	maps.Copy(options, s.only("sasl."))
	user, userErr := options.oneOf("username", "sasl.username")
	password, passwordErr := options.oneOf("password", "sasl.password")
	login := scram.Auth{User: options[user], Pass: options[password], IsToken: strings.EqualFold(options["tokenauth"], "true")}
	if login.User == "" || login.Pass == "" {
		return login, errors.New("the username or password is missing; give both in sasl.jaas.config, or set sasl.username and sasl.password")
	}
	return login, cmp.Or(userErr, passwordErr, allowOnly(s, "sasl.", "mechanism", "mechanisms", "jaas.config", "username", "password"))
}

var (
	jaasOption = regexp.MustCompile(`\s*([\w.-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([\pL\w$.-]+)(?:\s|$))`)
	// The class can have a prefix, because Flink and Databricks shade Kafka's client.
	jaasEntry  = regexp.MustCompile(`(?s)^[\w.]*org\.apache\.kafka\.common\.security\.([\w.]+)\s+\w+(.*?)\s*;$`)
	jaasEscape = regexp.MustCompile(`\\([0-3][0-7]{2}|[0-7]{1,2}|.)`)
)

// parseJAAS returns the options of one of these login modules, or none if the entry is empty.
func parseJAAS(entry string, modules ...string) (Properties, error) {
	options := Properties{}
	if entry == "" {
		return options, nil
	}
	m := jaasEntry.FindStringSubmatch(entry)
	if m == nil || !slices.Contains(modules, m[1]) || jaasOption.ReplaceAllString(m[2], "") != "" {
		return nil, fmt.Errorf(`sasl.jaas.config must be org.apache.kafka.common.security.%s, followed by 'required name="value" ...;'; check its quotes, semicolon and continued lines`, strings.Join(modules, " or "))
	}
	for _, option := range jaasOption.FindAllStringSubmatch(m[2], -1) {
		options[option[1]] = jaasEscape.ReplaceAllStringFunc(option[2]+option[3]+option[4], unescapeJAAS)
	}
	return options, nil
}

// unescapeJAAS follows Java's StreamTokenizer.
func unescapeJAAS(escape string) string {
	if code, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(code))
	}
	if i := strings.Index("abfnrtv", escape[1:]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return escape[1:]
}
