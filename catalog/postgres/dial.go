package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/internal/base/latency"
)

// A failover can leave connections open but silent. The kernel notices a host that has stopped
// acknowledging packets. A proxy keeps acknowledging them, so each connection also has a timer.
// These limits matter when the watchdog cannot reach a server either.
const (
	// unackedTimeout is the kernel's limit. It exceeds the default lock timeout, because a
	// server that waits for a lock does not read the rest of a large batch.
	unackedTimeout = 15 * time.Second
	// responseMargin gives a live server time to report its own statement timeout.
	responseMargin = 5 * time.Second
	// pingTimeout bounds the requests that need no work: a ping, and closing the connection.
	pingTimeout = 3 * time.Second
	// migrationTimeout allows for building an index.
	migrationTimeout = time.Hour
)

var errSilent = errors.New("the server stopped responding")

// dialer opens connections on which no read or write blocks without limit.
type dialer struct {
	connectTimeout time.Duration
	response, ping atomic.Int64       // durations; tests shorten them
	db             atomic.Pointer[DB] // its pools are reset when a connection times out
	latency        *latency.Database
	loginTimedOut  atomic.Pointer[time.Time] // see watchedLoginTimeout
}

func newDialer(connectTimeout, statementTimeout time.Duration) *dialer {
	d := &dialer{connectTimeout: connectTimeout, latency: &latency.Database{}}
	d.response.Store(int64(statementTimeout + responseMargin))
	d.ping.Store(int64(pingTimeout))
	return d
}

// forMigrations returns a copy of config whose connections wait up to migrationTimeout for a response.
func forMigrations(config *pgx.ConnConfig) *pgx.ConnConfig {
	patient := config.Copy()
	patient.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := config.DialFunc(ctx, network, address)
		if timed, ok := conn.(*timedConn); ok {
			timed.migrating = true
		}
		return conn, err
	}
	return patient
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	tcp := net.Dialer{
		Timeout: d.connectTimeout, Control: setUserTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: unackedTimeout * 2 / 5, Interval: unackedTimeout / 5, Count: 3},
	}
	call := d.latency.Reads.Begin(0)
	raw, err := tcp.DialContext(ctx, network, address)
	call.End(false) // a nearby proxy may have accepted the connection
	if err != nil {
		return nil, err
	}
	// The driver bounds a login itself, but not a cancel request.
	return &timedConn{Conn: raw, dialer: d, next: d.loginTimeout() + loginMargin}, nil
}

// timedConn closes itself when a read or write has made no progress for too long. It does not
// use the socket's deadlines, which the driver needs for contexts.
type timedConn struct {
	net.Conn
	dialer      *dialer
	migrating   bool
	expired     atomic.Bool
	established atomic.Bool // false for a login, a probe and a cancel request
	// committing forbids cancel requests. Every pooled connection has it; see refuseCommitCancels.
	committing *atomic.Bool
	link       *link // nil unless the watchdog covers the connection
	trip       roundTrip

	mu      sync.Mutex
	timer   *time.Timer
	pending int           // the driver can read and write at once
	next    time.Duration // if set, the limit until the next bytes arrive
}

func (c *timedConn) Read(p []byte) (int, error) {
	c.track(1, false)
	c.link.begin(0)
	n, err := c.Conn.Read(p)
	c.trip.end(n > 0)
	c.link.end(n)
	c.track(-1, n > 0)
	return n, c.explain("read", err)
}

func (c *timedConn) Write(p []byte) (int, error) {
	c.track(1, false)
	c.link.begin(len(p))
	c.trip.send(c.meter(), len(p))
	n, err := c.Conn.Write(p)
	if err != nil {
		c.trip.end(false)
	}
	c.link.end(0)
	c.track(-1, false)
	return n, c.explain("write", err)
}

func (c *timedConn) Close() error {
	defer c.trip.end(false)
	return c.Conn.Close()
}

func (c *timedConn) track(calls int, received bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending += calls; received {
		c.next = 0
	}
	c.restartTimer()
}

// restartTimer needs c.mu.
func (c *timedConn) restartTimer() {
	limit := time.Duration(c.dialer.response.Load())
	if c.next > 0 {
		limit = c.next
	} else if c.migrating {
		limit = migrationTimeout
	}
	if c.timer == nil {
		c.timer = time.AfterFunc(limit, c.expire)
	}
	if c.pending > 0 {
		c.timer.Reset(limit)
	} else {
		c.timer.Stop()
	}
}

// expire also discards the other connections, which lead to the same server. A new socket
// is no reason for that, because an overloaded server is slowest at starting a process.
func (c *timedConn) expire() {
	if c.expired.Swap(true) {
		return
	}
	if d := c.dialer.db.Load(); d != nil && c.established.Load() {
		d.pool.Reset()
		if d.appendPool != nil {
			d.appendPool.Reset()
		}
	}
	_ = c.Close() // the blocked call reports errSilent
}

// explain returns an error that is not a timeout, because the driver keeps a connection after one.
func (c *timedConn) explain(op string, err error) error {
	if errors.Is(err, syscall.ETIMEDOUT) {
		c.expire()
	}
	if err == nil || !c.expired.Load() {
		return err
	}
	return &net.OpError{Op: op, Net: c.RemoteAddr().Network(), Addr: c.RemoteAddr(), Err: fmt.Errorf("%w, so the connection was closed", errSilent)}
}

// socketOf needs a connection that a dialer opened.
func socketOf(c *pgx.Conn) *timedConn {
	raw := c.PgConn().Conn()
	if encrypted, ok := raw.(*tls.Conn); ok {
		raw = encrypted.NetConn()
	}
	return raw.(*timedConn)
}

// expectPromptResponse applies pingTimeout to the next response on c.
func expectPromptResponse(c *pgx.Conn) {
	timed := socketOf(c)
	timed.mu.Lock()
	defer timed.mu.Unlock()
	timed.next = time.Duration(timed.dialer.ping.Load())
	timed.restartTimer()
}

// shouldPing checks a connection that has been idle for a second, as the pool does by default.
// An operation that starts later than that after a failover thus waits only for pingTimeout.
// With a slow server, that pace would add a round trip to most operations.
func shouldPing(_ context.Context, p pgxpool.ShouldPingParams) bool {
	if p.IdleDuration <= socketOf(p.Conn).dialer.extend(time.Second, loginTrips) {
		return false
	}
	expectPromptResponse(p.Conn)
	return true
}
