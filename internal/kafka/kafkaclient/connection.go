package kafkaclient

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/strandline/strandline/internal/base/printable"
)

// Connection is how to reach one cluster.
type Connection struct {
	Servers []string
	TLS     *tls.Config    // nil without TLS
	SASL    sasl.Mechanism // nil without SASL
	// Dial replaces the network, for a server in this process. It may be nil.
	Dial dialFunc
	// FileFlag is the flag that could have named a properties file, but was not set. Errors suggest it.
	FileFlag string

	anyHostName          bool   // whether a trusted certificate is accepted for any host
	file, encodingAdvice string // for errors
}

const defaultDialTimeout = 10 * time.Second

var (
	// ConnectionKey matches the settings that decide how to connect.
	ConnectionKey = regexp.MustCompile(`^(bootstrap\.servers$|(security|ssl|sasl)\.)`)
	serverAddress = regexp.MustCompile(`^(?:\w+://)?((?:[\w.-]+|\[[\w:.%]+\]):\d+)$`)
)

// Options configures a client's addresses, TLS and SASL.
func (c Connection) Options() []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(c.Servers...), kgo.Dialer(c.dialer(defaultDialTimeout)), kgo.DisableClientMetrics()}
	if c.SASL != nil {
		opts = append(opts, kgo.SASL(c.SASL))
	}
	return opts
}

// NewConnection reads the stores that the properties name, and does not connect.
func NewConnection(s Properties) (c Connection, err error) {
	key := "bootstrap.servers"
	if s[key] == "" {
		key = "metadata.broker.list" // librdkafka's other name
	}
	for _, server := range s.List(key) {
		m := serverAddress.FindStringSubmatch(server)
		if m == nil {
			return c, fmt.Errorf("%s must be a list of HOST:PORT, without quotes or a comment", key)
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
		if err = c.setTLS(s); err != nil {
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

// irrelevantKey matches settings that change neither whom this client trusts nor how it authenticates.
var irrelevantKey = regexp.MustCompile(`^(` + strings.Join([]string{
	// These are for brokers.
	`security\.inter\.broker\.protocol`, `ssl\.client\.auth`, `sasl\.enabled\.mechanisms`, `sasl\.mechanism\.\w+.*\.protocol`,
	// These tune Java's implementation.
	`ssl\.(keymanager|trustmanager)\.algorithm`, `ssl\.secure\.random\.implementation`,
	`sasl\.login\.(refresh|retry|connect|read)\..*`, `sasl\.oauthbearer\.(header\.urlencode|(scope|sub)\.claim\.name)`,
	`oauth\.(username\.claim|access\.token\.is\.jwt|(connect|read)\.timeout\.seconds)`,
	// These apply only to GSSAPI, which is refused.
	`sasl\.kerberos\..*`,
}, "|") + `)$`)

// allowOnly refuses other settings with the prefix, so that none is silently ignored.
func allowOnly(s Properties, prefix string, names ...string) error {
	for _, name := range slices.Sorted(maps.Keys(s.Under(prefix))) {
		if s[prefix+name] != "" && !slices.Contains(names, name) && !irrelevantKey.MatchString(prefix+name) {
			return fmt.Errorf("%s is not supported; remove it", printable.Name(prefix+name))
		}
	}
	return nil
}
