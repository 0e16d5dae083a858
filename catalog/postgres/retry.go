package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
)

const (
	// conflictTries bounds how often a verb that lost against others is run again. The
	// waits double up to conflictWait and are drawn at random, so that those who met do
	// not meet again: together some three seconds.
	conflictTries = 20
	conflictFirst = time.Millisecond
	conflictWait  = 250 * time.Millisecond
	// goneFor is how long a verb looks for a server that takes writes. A standby that is
	// promoted by a person or a cluster manager takes longer, and callers have waits of
	// their own, but a restart and a proxy's switch are over by then.
	goneFor   = 10 * time.Second
	goneFirst = 50 * time.Millisecond
	goneWait  = time.Second
	// failoverWait replaces goneWait for a running process, whose clients are waiting.
	failoverWait = 400 * time.Millisecond
	// endWait bounds the wait for an answer to COMMIT. It is not the caller's context: once
	// it is sent, its outcome is about to be known.
	endWait = 15 * time.Second
)

// read runs fn on one snapshot.
func (d *DB) read(ctx context.Context, verb string, fn func(*tx) error) error {
	return d.run(ctx, verb, beginRead, fn)
}

// write runs fn as one transaction. fn may run several times: it reads all that it
// decides by in its transaction, and sets its results anew.
func (d *DB) write(ctx context.Context, verb string, fn func(*tx) error) error {
	if d.readOnly {
		return fmt.Errorf("%w: %s", catalog.ErrReadOnly, verb)
	}
	return d.run(ctx, verb, beginWrite, fn)
}

func (d *DB) run(ctx context.Context, verb, begin string, fn func(*tx) error) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.closing.RUnlock()
	fn = d.inSession(ctx, verb, fn)
	var lost, away backoff
	reconnected, rechecked := false, false
	for {
		err := d.attempt(ctx, begin, fn)
		var wait time.Duration
		again := false
		switch {
		case err == nil:
			if d.newer.Load() != nil { // an older copy was put back
				d.newer.Store(nil)
			}
			return nil
		case catalog.KindOf(err) != nil:
			return err
		case conflicted(err):
			if repeatedID(err) {
				d.sequences.checked.Store(nil)
				d.pool.Reset() // the next connection advances the sequences
			}
			wait, again = lost.next(conflictFirst, conflictWait), lost.tries <= conflictTries
		case d.readOnly && blockedByPolicy(err) && !reconnected:
			d.pool.Reset() // the policies may have changed since these connections checked them
			again, reconnected = true, true
		case codeOf(err) == codeByZero && !rechecked:
			// A single statement does not tell which version it found, or whether there is a new standby.
			fn, again, rechecked = withClock(fn), true, true
		case errors.Is(err, errNoStandby):
			d.reconnectIfStalled()
			wait = away.next(goneFirst, stallPoll)
			again = away.spent <= d.goneFor
		case slowLogin(err): // the open connections may be all that works
			d.dialer.loginTimedOut.Store(new(time.Now()))
			wait, again = away.next(goneFirst, failoverWait), away.spent <= d.goneFor
		case gone(err):
			longest := goneWait
			if !serverFull(err) {
				longest = failoverWait
				d.pool.Reset() // idle connections lead to the same server
			}
			wait, again = away.next(goneFirst, longest), away.spent <= d.goneFor
		}
		if !again || !sleep(ctx, wait) {
			return mapError(verb, d.refused(ctx, err))
		}
	}
}

// withClock makes a transaction read the clock, and with it the schema version.
func withClock(fn func(*tx) error) func(*tx) error {
	return func(t *tx) error {
		err := fn(t)
		t.clockless = false
		return err
	}
}

// backoff counts tries and draws the wait before the next. spent is the time since the
// first, that wait included.
type backoff struct {
	tries int
	began time.Time
	spent time.Duration
}

func (b *backoff) next(first, most time.Duration) time.Duration {
	bound := wakeup.Backoff(b.tries, first, most)
	if b.tries++; b.tries == 1 {
		b.began = time.Now()
	}
	wait := wakeup.Jitter(bound)
	b.spent = time.Since(b.began) + wait
	return wait
}

func sleep(ctx context.Context, wait time.Duration) bool {
	return wakeup.Wait(ctx, wait) == nil && ctx.Err() == nil
}

// attempt runs a verb once. An error that has no kind of the catalog's yet says that
// nothing happened.
func (d *DB) attempt(ctx context.Context, begin string, fn func(*tx) error) (err error) {
	if err := ctx.Err(); err != nil { // a cancelled context starts nothing
		return err
	}
	c, err := d.acquire(ctx)
	if err != nil {
		return err
	}
	defer d.queue.release(c) // one within a transaction is closed, and with it the transaction
	statements, done := d.statementContext(ctx)
	defer done()
	if d.dialer.slow() && !d.pooled { // a pooler's connections do not live long enough
		if err := d.statements.prepareOn(statements, c.Conn(), d.Delay()); err != nil {
			return err
		}
	}
	if begin == beginWrite {
		if err := d.commits.admit(statements, c.Conn()); err != nil {
			return err
		}
	}
	t := &tx{ctx: statements, c: c.Conn(), begin: begin, clock: d.clock, hook: d.hook, mode: &d.mode, began: d.mode.get(), known: &d.statements}
	if begin == beginRead && d.reached.watchesTables(d.dialer.slow()) {
		t.watcher = &d.reached
	}
	t.patience = d.ended.patience()
	if d.dialer.extend(0, 2*statementTrips) >= abandonedAfter {
		t.patience = max(t.patience, patienceSlow) // its pauses between statements could pass for a dead client's
	}
	began := time.Now()
	defer func() {
		if t.c.IsClosed() {
			d.ended.note(t.patience, time.Since(began), err)
		}
	}()
	t.observe()
	err = fn(t)
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		return d.confirm(statements, t, d.end(ctx, t, c))
	}
	rollback(ctx, t, c, err)
	return d.confirm(statements, t, err)
}

// end commits. What is not known to have failed is ErrAmbiguous.
func (d *DB) end(ctx context.Context, t *tx, c *pgxpool.Conn) (err error) {
	var committing bool
	if t.begin == beginWrite {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), endWait)
		defer cancel()
		t.ctx = ctx
		err = d.commits.commit(t.c, func() (err error) {
			committing, err = t.end()
			return err
		})
	} else {
		committing, err = t.end()
	}
	switch {
	case err == nil:
		if said := noticesOf(c.Conn()).warning(); said != "" && t.begin == beginWrite {
			// The wait for the synchronous standby was cut short: the primary has it, and
			// loses it if it is lost now.
			return fmt.Errorf("%w: commit: %s", catalog.ErrAmbiguous, said)
		}
		return nil
	case !committing || t.begin == beginRead || certain(err):
		rollback(ctx, t, c, err)
		return err
	}
	return fmt.Errorf("%w: commit: %w", catalog.ErrAmbiguous, err)
}

// certain says that an error with a commit on the wire came before the commit: the
// server refused a statement, or nothing was sent. An answer that did not come, or that
// the server gave while it went down, says nothing.
func certain(err error) bool {
	var e *pgconn.PgError
	if errors.As(err, &e) {
		switch e.Code {
		case codeReadOnly, codeCanceled, codeIdleInTx, codeIdleSession:
			return true
		}
		return !gone(err) && e.Code[:2] != "57" && e.Code[:2] != "58"
	}
	if errors.Is(err, pgconn.ErrConnClosed) {
		return false // pgx marks this safe to retry even if the connection broke while it read the response
	}
	return pgconn.SafeToRetry(err) || errors.Is(err, errMoved) || catalog.KindOf(err) != nil
}

// rollback gives the connection back as it was. Where that fails the pool closes it.
func rollback(ctx context.Context, t *tx, c *pgxpool.Conn, cause error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), socketOf(c.Conn()).dialer.extend(time.Second, 1))
	defer cancel()
	if gone(cause) {
		_ = c.Conn().Close(ctx) // it leads to a server that does not serve
		return
	}
	if t.begun && !t.finished && !c.Conn().IsClosed() {
		_, _ = c.Exec(ctx, "ROLLBACK")
	}
}

// acquire waits for a connection, but not for ever: a pool that is too small, or a verb
// that hangs, is to be seen.
func (d *DB) acquire(ctx context.Context) (*pgxpool.Conn, error) {
	limit := d.dialer.extend(d.acquireWait, connectionTrips)
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := d.queue.acquire(waiting, d.pool)
	if err != nil && d.serves && errors.Is(err, catalog.ErrInvalid) {
		// Somebody changed the server since Open, and may change it back: wait, and do not halt.
		// So the error is not wrapped: what is invalid would halt.
		return nil, fmt.Errorf("%w: %s", catalog.ErrUnavailable, err.Error())
	}
	if d.serves && loginRefused(err) { // a password is being rotated
		return nil, fmt.Errorf("%w: %w%s", catalog.ErrUnavailable, err, refusedFor(err))
	}
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		if d.queue.refused.within(limit) {
			return nil, fmt.Errorf("%w: PostgreSQL refuses more connections, and the open ones were busy for %v%s", catalog.ErrUnavailable, limit, fullNext)
		}
		if d.pool.Stat().AcquiredConns() < d.pool.Config().MaxConns {
			return nil, fmt.Errorf("%w: no server in the DSN responded for %v; check that PostgreSQL is running and reachable: %w", catalog.ErrUnavailable, limit, err)
		}
		return nil, fmt.Errorf("%w: all %d connections were busy for %v; raise --catalog-max-conns, or check pg_stat_activity",
			catalog.ErrUnavailable, d.pool.Config().MaxConns, limit)
	}
	return c, err
}
