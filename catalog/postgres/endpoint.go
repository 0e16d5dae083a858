package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// endpoint is a host of the DSN.
type endpoint struct {
	host string
	port uint16
	ip   string // the address that responded, if known
}

// targetsOf lists what the driver tries, in order. A host can occur twice: with and without TLS.
func targetsOf(login *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: login.Host, Port: login.Port, TLSConfig: login.TLSConfig}}, login.Fallbacks...)
}

func endpointsOf(login *pgx.ConnConfig) (all []endpoint) {
	for _, target := range targetsOf(login) {
		all = append(all, endpoint{host: target.Host, port: target.Port})
	}
	return slices.Compact(all)
}

// tryOnly removes the other hosts from login, and returns them. The login must list e.
func (e endpoint) tryOnly(login *pgx.ConnConfig) (others []*pgconn.FallbackConfig) {
	var own []*pgconn.FallbackConfig
	for _, target := range targetsOf(login) {
		if target.Host == e.host && target.Port == e.port {
			own = append(own, target)
		} else {
			others = append(others, target)
		}
	}
	login.Host, login.Port, login.TLSConfig, login.Fallbacks = e.host, e.port, own[0].TLSConfig, own[1:]
	return others
}

// tryFirst saves a login the wait for dead hosts, and for dead addresses of the same host.
func (e endpoint) tryFirst(login *pgx.ConnConfig) {
	others, lookup := e.tryOnly(login), login.LookupFunc
	login.Fallbacks = append(login.Fallbacks, others...)
	login.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		ips, err := lookup(ctx, host)
		if i := slices.Index(ips, e.ip); i > 0 {
			ips = slices.Concat(ips[i:], ips[:i])
		}
		return ips, err
	}
}
