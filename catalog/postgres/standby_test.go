package postgres

import (
	"context"
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// standbyWorld is a catalog of an ordinary role, on a primary whose synchronous standby has stopped.
type standbyWorld struct {
	*mirrorWorld
	db               *DB
	primary, standby *pgserver.Server
}

func newStandbyWorld(t *testing.T) *standbyWorld {
	w := &standbyWorld{primary: pgserver.Start(t, pgserver.Options{NoSync: true})}
	run(t, w.primary.DSN(), "CREATE ROLE app LOGIN PASSWORD 'p'; GRANT CREATE ON DATABASE postgres TO app; CREATE ROLE viewer LOGIN PASSWORD 'p' IN ROLE pg_read_all_data")
	w.db = w.openAs(t, "app", Options{MaxConns: 2})
	w.mirrorWorld = newMirrorWorld(t, w.db)
	w.open()
	must(w.db.UpdateState(t.Context(), catalog.StateChange{Key: "swapped", Value: []byte("old")}))
	wantSame(t, "without a standby", w.probe(w.db), catalog.StandbyStatus{Known: true})
	w.standby = w.primary.Standby(t, true)
	if s := w.probe(w.db); !s.Synchronous() || s.Missing() {
		t.Fatalf("with a standby: %+v", s)
	}
	wantSame(t, "the record", w.swapped(w.db), "old")
	w.ok(w.standby.Stop())
	return w
}

func (w *standbyWorld) openAs(t *testing.T, role string, opt Options) *DB {
	u := must(url.Parse(w.primary.DSN()))
	u.User = url.UserPassword(role, "p")
	opt.DSN = u.String()
	return openWith(t, opt)
}

func (w *standbyWorld) probe(d *DB) catalog.StandbyStatus {
	return must(d.Server().StandbyStatus(w.t.Context()))
}

// waiting counts the sessions that wait for the standby.
func (w *standbyWorld) waiting() (n int) {
	ctx := w.t.Context()
	c := must(pgx.Connect(ctx, w.primary.DSN()))
	w.ok(c.QueryRow(ctx, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'").Scan(&n))
	w.ok(c.Close(ctx))
	return n
}

func (w *standbyWorld) until(what string, done func() bool) {
	w.t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// hang starts writes, and returns their results once all wait for the standby.
func (w *standbyWorld) hang(ctx context.Context, writes ...func(context.Context) error) <-chan error {
	w.t.Helper()
	results := make(chan error, len(writes))
	for _, write := range writes {
		go func() { results <- write(ctx) }()
	}
	w.until("the commits wait", func() bool { return len(results) > 0 || w.waiting() == len(writes) })
	if len(results) > 0 {
		w.t.Fatalf("a write did not wait for the standby, and returned %v", <-results)
	}
	return results
}

// interrupt ends an operation's wait for the standby with a function, as an operator would.
func (w *standbyWorld) interrupt(function string, do operation) error {
	w.t.Helper()
	result := w.hang(w.t.Context(), do)
	run(w.t, w.primary.DSN(), "SELECT "+function+"(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	return <-result
}

func (w *standbyWorld) singleStatement(ctx context.Context) error {
	r, err := w.db.GetState(standby.Unconfirmed(ctx), "swapped")
	if err == nil {
		_, err = w.db.UpdateState(ctx, catalog.StateChange{Key: r.Key, Value: []byte("new"), Expect: r.Version})
	}
	return err
}

func (w *standbyWorld) confirm(ctx context.Context) error { return statetable.Confirm(ctx, w.db) }

func (w *standbyWorld) mirroredAppend(ctx context.Context) error {
	_, err := w.Append(ctx, []mirrortable.Piece{w.piece(chainOf(0), 2, 0)})
	return err
}

func (w *standbyWorld) swapped(d *DB) string {
	return string(must(d.GetState(w.t.Context(), "swapped")).Value)
}

func TestCommitsWithoutTheStandby(t *testing.T) {
	t.Parallel()
	w, ctx := newStandbyWorld(t), t.Context()
	viewer := w.openAs(t, "viewer", Options{ReadOnly: true})
	w.until("another role sees that the standby is missing", func() bool { return w.probe(viewer).Missing() })

	// The commits fill the pool, and then time out.
	commits, timeOut := context.WithCancel(ctx)
	defer timeOut()
	w.db.hook = &hook{before: func(x *tx) error { x.ctx = commits; return nil }, after: func(_ *tx, err error) error { return err }}
	results := w.hang(commits, w.singleStatement, w.confirm, w.mirroredAppend)
	w.until("the probe reports the commits", func() bool { return w.probe(w.db).Waiting == 3 })
	timeOut()
	for range 3 {
		w.is(<-results, catalog.ErrAmbiguous)
	}
	w.db.hook, w.db.goneFor = nil, 0

	// They stay invisible, later writes add no sessions, and confirmed reads continue.
	for range 3 {
		for _, err := range []error{w.singleStatement(ctx), w.confirm(ctx), w.mirroredAppend(ctx)} {
			w.is(err, catalog.ErrUnavailable)
			w.is(err, errNoStandby)
		}
	}
	wantSame(t, "abandoned sessions", w.waiting(), 3)
	wantSame(t, "the record", w.swapped(w.db), "old")
	wantSame(t, "mirrored segments", len(must(w.Status(standby.Unconfirmed(ctx))).Extents), 0)

	// A restart shows them, but not to a process that could act on them.
	w.ok(w.primary.Restart(ctx))
	wantSame(t, "the record on the primary", string(must(viewer.GetState(standby.Unconfirmed(ctx), "swapped")).Value), "new")
	viewer.goneFor = 0
	w.db.pool.Reset()
	w.db.commits.stalledAt.Store(nil) // the restart can take less than stallPoll
	for _, d := range []*DB{w.db, viewer} {
		w.is(w.interrupt("pg_cancel_backend", polls(d)[0]), errNoStandby)
	}

	w.db.goneFor = time.Minute
	w.ok(w.standby.Restart(ctx))
	wantSame(t, "the confirmed record", w.swapped(w.db), "new")
	w.ok(w.confirm(ctx))
	w.ok(w.mirroredAppend(ctx))
	w.ok(w.primary.Kill())
	w.standby.Promote(t)
	wantSame(t, "the record after a promotion", w.swapped(openWith(t, Options{DSN: w.standby.DSN()})), "new")
}

func TestInterruptedCommitsAreNotAcknowledged(t *testing.T) {
	t.Parallel()
	w, ctx := newStandbyWorld(t), t.Context()
	interrupt := func(function string, write func(context.Context) error) {
		t.Helper()
		w.is(w.interrupt(function, write), catalog.ErrAmbiguous)
	}
	for _, function := range []string{"pg_cancel_backend", "pg_terminate_backend"} {
		interrupt(function, w.singleStatement)
		interrupt(function, w.confirm)
	}
	interrupt("pg_cancel_backend", w.mirroredAppend)

	// The retry finds its piece stored, and must still wait.
	interrupt("pg_cancel_backend", w.mirroredAppend)

	result := w.hang(ctx, w.confirm)
	w.ok(errors.Join(w.standby.Restart(ctx), <-result))
	wantSame(t, "records left by Confirm", len(must(catalog.AllState(ctx, w.db, statetable.ConfirmKey))), 0)
}
