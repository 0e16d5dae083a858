package kafkaclient

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

// Connection is how to reach one cluster.
type Connection struct {
	Servers []string
	TLS     *tls.Config    // nil without TLS
	SASL    sasl.Mechanism // nil without SASL
}

var (
	ConnectionKey = regexp.MustCompile(`^(bootstrap\.servers$|(security|ssl|sasl)\.)`)
	serverAddress = regexp.MustCompile(`^(?:\w+://)?((?:[\w.-]+|\[[\w:.%]+\]):\d+)$`)
)

// Load reads a file of Kafka client properties. Its errors name the file.
func Load(path string) (Connection, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Connection{}, fmt.Errorf("%w; give the path of a Kafka client properties file", err)
	}
	var c Connection
	s, err := ParseProperties(text)
	if err == nil {
		c, err = NewConnection(s)
	}
	if err != nil {
		return Connection{}, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// Options configures a client's addresses, TLS and SASL.
func (c Connection) Options() []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(c.Servers...), kgo.DialTLSConfig(c.TLS), kgo.DisableClientMetrics()}
	if c.SASL != nil {
		opts = append(opts, kgo.SASL(c.SASL))
	}
	return opts
}

func NewConnection(s Properties) (c Connection, err error) {
	for _, server := range s.List("bootstrap.servers") {
		m := serverAddress.FindStringSubmatch(server)
		if m == nil {
			return c, errors.New("bootstrap.servers must be a list of HOST:PORT")
		}
		c.Servers = append(c.Servers, m[1])
	}
	if len(c.Servers) == 0 {
		return c, errors.New("bootstrap.servers must be set")
	}
	protocol := strings.ToUpper(cmp.Or(s["security.protocol"], "PLAINTEXT"))
	if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return c, errors.New("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
	}
	if strings.HasSuffix(protocol, "SSL") {
		if c.TLS, err = newTLS(s); err != nil {
			return c, err
		}
	}
	if strings.HasPrefix(protocol, "SASL") {
		if c.SASL, err = newSASL(s); err != nil {
			return c, err
		}
	}
	return c, allowOnly(s, "security.", "protocol")
}

// allowOnly refuses other settings with the prefix, so that none is silently ignored.
func allowOnly(s Properties, prefix string, names ...string) error {
	for _, name := range slices.Sorted(maps.Keys(s.Under(prefix))) {
		if s[prefix+name] != "" && !slices.Contains(names, name) {
			return fmt.Errorf("%s is not supported; remove it", prefix+name)
		}
	}
	return nil
}
