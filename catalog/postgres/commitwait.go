package postgres

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/standby"
)

// A commit that waits for the synchronous standby is invisible. A cancel request ends the wait and
// shows the commit to everyone, although a promotion would lose it. So a commit that takes too long
// is abandoned instead. Its session stays on the server until a standby confirms the commit.
const (
	// stalledAfter is how long a commit may wait before the standby counts as missing.
	stalledAfter = 2 * time.Second
	// stallPoll spaces the checks for the end of a stall.
	stallPoll = 200 * time.Millisecond
	// stallReconnect spaces new connections during a stall. A former primary waits forever for the
	// standby that replaced it, and only a new connection chooses the host again.
	stallReconnect = 5 * time.Second
)

var (
	errNoStandby = errors.New("commits are waiting for PostgreSQL's synchronous standby; " + standby.Advice)
	errNoCancel  = errors.New("a commit is never cancelled")
)

// refuseCommitCancels changes the configuration of one connection. The driver sends a cancel request
// after every timeout or network error, and has no option against that. But it must dial to send one.
func refuseCommitCancels(config *pgx.ConnConfig) {
	dial, committing := config.DialFunc, new(atomic.Bool)
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if committing.Load() {
			return nil, errNoCancel
		}
		c, err := dial(ctx, network, address)
		if timed, ok := c.(*timedConn); ok {
			timed.committing = committing
		}
		return c, err
	}
}

// commitWatch holds writes back while earlier commits wait for the standby. That bounds the abandoned
// sessions, and leaves connections for reads. It makes no query while commits return promptly.
type commitWatch struct {
	overdue                  atomic.Int64 // commits in flight for longer than stalledAfter
	abandoned                atomic.Bool  // the server may have sessions that still wait
	stalledAt, reconnectedAt atomic.Pointer[time.Time]
}

// commit runs send, which may commit on c.
func (w *commitWatch) commit(c *pgx.Conn, send func() error) error {
	socket := socketOf(c)
	socket.committing.Store(true)
	timer := time.AfterFunc(stalledAfter, func() { w.overdue.Add(1) })
	noticesOf(c).forget()
	err := send()
	if c.IsClosed() || c.PgConn().IsBusy() {
		w.abandoned.Store(true)
		_ = socket.Close() // or the driver keeps its place in the pool while it waits for the server to hang up
	} else {
		socket.committing.Store(false)
	}
	if !timer.Stop() {
		w.overdue.Add(-1)
	}
	return err
}

// admit precedes a write on c. It returns errNoStandby if the commit would only join others that wait.
func (w *commitWatch) admit(ctx context.Context, c *pgx.Conn) error {
	if w.overdue.Load() <= 0 && !w.abandoned.Load() {
		return nil
	}
	if recent(w.stalledAt.Load(), stallPoll) {
		return errNoStandby
	}
	status, err := readStandby(ctx, c)
	if err != nil {
		return err
	}
	if status.Waiting > 0 {
		w.stalledAt.Store(new(time.Now()))
		socketOf(c).dialer.latency.Note(latency.NoStandby)
		return errNoStandby
	}
	w.abandoned.Store(false)
	return nil
}

// reconnectIfStalled replaces the pool's connections at most once per stallReconnect.
func (d *DB) reconnectIfStalled() {
	w := &d.commits
	last := w.reconnectedAt.Load()
	due := recent(w.stalledAt.Load(), stallReconnect) && !recent(last, stallReconnect)
	if !due || d.queue.refused.within(stallReconnect) { // a full server would give them to other clients
		return
	}
	if w.reconnectedAt.CompareAndSwap(last, new(time.Now())) {
		d.watchdog.preferred.Store(nil)
		d.pool.Reset()
	}
}

func recent(at *time.Time, limit time.Duration) bool { return at != nil && time.Since(*at) < limit }
