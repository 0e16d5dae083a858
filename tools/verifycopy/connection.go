package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
)

// connection is how to reach one cluster.
type connection struct {
	servers []string
	tls     *tls.Config    // nil without TLS
	sasl    sasl.Mechanism // nil without SASL
}

var (
	connectionKey = regexp.MustCompile(`^(bootstrap\.servers$|(security|ssl|sasl)\.)`)
	serverAddress = regexp.MustCompile(`^(?:\w+://)?((?:[\w.-]+|\[[\w:.%]+\]):\d+)$`)
)

func (c config) connection(cluster string) (connection, error) {
	var conn connection
	s, err := c.connectionSettings(cluster)
	if err == nil {
		conn, err = newConnection(s)
	}
	if err != nil {
		return conn, fmt.Errorf("cluster %s: %w.\nTo connect differently from MirrorMaker, set verifycopy.%[1]s.bootstrap.servers, and all security settings with that prefix", cluster, err)
	}
	return conn, nil
}

func (c config) connectionSettings(cluster string) (settings, error) {
	s := c.settings.under("verifycopy." + cluster + ".")
	if len(s) == 0 {
		s = c.settings.under("", cluster+".")
		if err := c.refuseClientOverrides(cluster, s); err != nil {
			return nil, err
		}
	}
	for key, value := range s {
		if connectionKey.MatchString(key) && c.settings["config.providers"] != "" && providerVariable.MatchString(value) {
			return nil, fmt.Errorf("%s uses a config provider; write its value in the file", key)
		}
	}
	return s, nil
}

// refuseClientOverrides requires that all of MirrorMaker's clients connect with the common settings.
func (c config) refuseClientOverrides(cluster string, common settings) error {
	side := c.flow.String() + ".target."
	if cluster == c.flow.source {
		side = c.flow.String() + ".source."
	}
	for _, scope := range []string{"", cluster + ".", c.flow.String() + ".", side} {
		for _, client := range []string{"admin.", "consumer.", "producer.", "producer.override.", "cluster."} {
			for key, value := range c.settings.under(scope + client) {
				if connectionKey.MatchString(key) && value != common[key] {
					return fmt.Errorf("%s applies to only some clients; set %s.%s instead", scope+client+key, cluster, key)
				}
			}
		}
	}
	return nil
}

func newConnection(s settings) (c connection, err error) {
	for _, server := range s.list("bootstrap.servers") {
		m := serverAddress.FindStringSubmatch(server)
		if m == nil {
			return c, errors.New("bootstrap.servers must be a list of HOST:PORT")
		}
		c.servers = append(c.servers, m[1])
	}
	if len(c.servers) == 0 {
		return c, errors.New("bootstrap.servers must be set")
	}
	protocol := strings.ToUpper(cmp.Or(s["security.protocol"], "PLAINTEXT"))
	if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return c, errors.New("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
	}
	if strings.HasSuffix(protocol, "SSL") {
		if c.tls, err = newTLS(s); err != nil {
			return c, err
		}
	}
	if strings.HasPrefix(protocol, "SASL") {
		if c.sasl, err = newSASL(s); err != nil {
			return c, err
		}
	}
	return c, allowOnly(s, "security.", "protocol")
}

// allowOnly refuses other settings with the prefix, so that none is silently ignored.
func allowOnly(s settings, prefix string, names ...string) error {
	for _, name := range slices.Sorted(maps.Keys(s.under(prefix))) {
		if s[prefix+name] != "" && !slices.Contains(names, name) {
			return fmt.Errorf("%s is not supported; remove it", prefix+name)
		}
	}
	return nil
}
