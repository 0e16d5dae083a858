package postgres

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A server at its connection limit still serves the connections that it has, and gives any that we
// close to another client. A process therefore keeps them and queues for them.
const (
	// fullRetry spaces the attempts to open each missing connection.
	fullRetry = 2 * time.Second
	// fullMemory is how long the server counts as full after it has refused a connection.
	fullMemory = time.Hour
	// cancelDelay lets a statement finish after its caller has left. Interrupting it closes the connection.
	cancelDelay = 3 * time.Second
	// renewAtKey is where a connection's custom data holds the end of its lifetime.
	renewAtKey = "strandline.renewAt"
)

// serverFull reports whether a server, a role or PgBouncer has no free connection. It reads the
// text, because the error joins those of all hosts and PgBouncer has one code for everything.
func serverFull(err error) bool {
	connect, ok := errors.AsType[*pgconn.ConnectError](err)
	return ok && (strings.Contains(connect.Error(), "SQLSTATE "+codeTooMany) || strings.Contains(connect.Error(), "no more connections allowed"))
}

// refusal is the latest time at which the server was full.
type refusal struct{ at atomic.Pointer[time.Time] }

// note reports whether err is such a refusal.
func (r *refusal) note(err error) bool {
	full := serverFull(err)
	if full {
		r.at.Store(new(time.Now()))
	}
	return full
}

func (r *refusal) within(d time.Duration) bool { return recent(r.at.Load(), d) }

// connQueue has a permit for each connection that the pool may open. It withholds the permits of
// refused connections for a while, so that callers wait for the open ones instead of dialling.
type connQueue struct {
	permits       chan struct{}
	refused       refusal
	waits, waited atomic.Int64 // for a permit; waited is a duration
}

func (q *connQueue) acquire(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	for {
		if err := q.takePermit(ctx); err != nil {
			return nil, err
		}
		c, err := pool.Acquire(ctx)
		if err == nil {
			return c, nil
		}
		if s := pool.Stat(); !q.refused.note(err) || s.AcquiredConns()+s.IdleConns() == 0 {
			q.returnPermit()
			return nil, err
		}
		time.AfterFunc(fullRetry, q.returnPermit)
	}
}

func (q *connQueue) release(c *pgxpool.Conn) {
	c.Release()
	q.returnPermit()
}

func (q *connQueue) takePermit(ctx context.Context) error {
	select {
	case q.permits <- struct{}{}:
		return nil
	default:
	}
	start := time.Now()
	select {
	case q.permits <- struct{}{}:
		q.waits.Add(1)
		q.waited.Add(int64(time.Since(start)))
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q *connQueue) returnPermit() { <-q.permits }

// statementContext outlasts ctx by cancelDelay while the server is full or slow, because a
// connection is then hard to replace.
func (d *DB) statementContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if !d.queue.refused.within(fullMemory) && !d.dialer.slow() {
		return ctx, func() {}
	}
	delayed, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(cancelDelay, cancel) })
	return delayed, func() { stop(); cancel() }
}

// renewUnlessFull takes over the pool's limit on a connection's lifetime. It gives an old connection
// another lifetime if the server has no room for its replacement.
func (q *connQueue) renewUnlessFull(config *pgxpool.Config) {
	const never = 100 * 365 * 24 * time.Hour
	lifetime, prepare := config.MaxConnLifetime, config.PrepareConn
	if lifetime <= 0 {
		return
	}
	config.MaxConnLifetime = never
	config.PrepareConn = func(ctx context.Context, c *pgx.Conn) (bool, error) {
		data := c.PgConn().CustomData()
		if renewAt, known := data[renewAtKey].(time.Time); !known || time.Now().After(renewAt) {
			if known && !q.refused.note(tryConnect(ctx, config)) {
				return ctx.Err() != nil, ctx.Err() // an interrupted attempt shows nothing
			}
			data[renewAtKey] = time.Now().Add(lifetime)
		}
		if prepare == nil {
			return true, nil
		}
		return prepare(ctx, c)
	}
}

func connectOutsidePool(ctx context.Context, config *pgxpool.Config) (*pgx.Conn, error) {
	login := config.ConnConfig.Copy()
	if err := config.BeforeConnect(ctx, login); err != nil {
		return nil, err
	}
	return pgx.ConnectConfig(ctx, login)
}

func tryConnect(ctx context.Context, config *pgxpool.Config) error {
	c, err := connectOutsidePool(ctx, config)
	if err != nil {
		return err
	}
	return c.Close(ctx)
}
