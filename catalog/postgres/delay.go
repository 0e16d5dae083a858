package postgres

import (
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/base/latency"
)

// With a slow server, each time limit grows by the round trips that it must cover.
const (
	// loginTrips covers TCP, TLS, SCRAM and the check that the server accepts writes.
	loginTrips = 8
	// connectionTrips also covers a new connection's settings and its first statement.
	connectionTrips = 2 * loginTrips
	// statementTrips covers preparing and running one statement.
	statementTrips = 2
)

// Delay is Latency for extending time limits. It counts only responses, and may be zero if they are fast.
func (d *DB) Delay() time.Duration { return d.dialer.latency.Delay() }

// extend adds the time for some round trips to a limit, if the server is slow.
func (d *dialer) extend(limit time.Duration, trips int) time.Duration {
	return limit + latency.Delays{Catalog: d.latency.Delay()}.Trips(trips)
}

func (d *dialer) slow() bool { return d.extend(0, 1) > 0 }

func (d *dialer) loginTimeout() time.Duration { return d.extend(d.connectTimeout, loginTrips) }

// login returns the configuration for a connection that precedes the pool.
func (c *connConfig) login() *pgx.ConnConfig {
	login := c.ConnConfig.Copy()
	login.ConnectTimeout = c.dialer.loginTimeout()
	return login
}
