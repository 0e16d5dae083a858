package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// An abandoned login still costs the server a process. If it were repeated with the same limit,
// the retries alone could keep an overloaded server from completing any.
const (
	// slowLoginExtra extends the logins that follow a timeout.
	slowLoginExtra = 20 * time.Second
	// slowLoginMemory is how long a timeout has that effect.
	slowLoginMemory = time.Minute
	// loginMargin lets the driver's limit on a login end before the socket's.
	loginMargin = time.Second
)

// slowLogin reports whether a login failed for lack of a response.
func slowLogin(err error) bool {
	connect, ok := errors.AsType[*pgconn.ConnectError](err)
	if !ok || !gone(err) || serverFull(err) {
		return false
	}
	return pgconn.Timeout(connect) || errors.Is(connect, context.DeadlineExceeded) || errors.Is(connect, errSilent)
}

// watchedLoginTimeout can be long without delaying a failover. The watchdog's probes keep the
// usual limit, and end a login that they overtake.
func (d *dialer) watchedLoginTimeout() time.Duration {
	if recent(d.loginTimedOut.Load(), slowLoginMemory) {
		return d.loginTimeout() + slowLoginExtra
	}
	return d.loginTimeout()
}
