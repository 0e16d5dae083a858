package postgres

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// whileOpen runs op until it waits for a lock of the open transaction, and then commits that.
func whileOpen(t *testing.T, d *DB, commit, op func() error) error {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- op() }()
	for waiting := false; !waiting && len(done) == 0; time.Sleep(time.Millisecond) {
		const q = "SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
		if err := d.pool.QueryRow(t.Context(), q).Scan(&waiting); err != nil {
			t.Fatal(err)
		}
	}
	if len(done) > 0 {
		t.Error("the operation did not wait for the open transaction")
	}
	if err := commit(); err != nil {
		t.Error(err)
	}
	return <-done
}

// holdCommit runs op, which is a transaction of d, up to its COMMIT.
func holdCommit(d *DB, op func() error) (commit func() error) {
	reached, release, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	var once sync.Once
	d.hook = &hook{split: true, after: func(_ *tx, err error) error { return err }, before: func(t *tx) error {
		if _, ending := t.ctx.Deadline(); ending { // only end sets one
			once.Do(func() { close(reached); <-release })
		}
		return nil
	}}
	go func() { done <- op() }()
	<-reached
	return func() error { close(release); return <-done }
}

func TestMirrorLocks(t *testing.T) {
	t.Parallel()
	t.Run("general statement", func(t *testing.T) {
		testMirrorLocks(t, func(_ *DB, c *pgx.Conn, p []mirrortable.Piece) {
			must(c.Exec(t.Context(), appendPieces, appendArguments(p, nil)...))
		})
	})
	t.Run("one piece", func(t *testing.T) {
		testMirrorLocks(t, func(d *DB, c *pgx.Conn, p []mirrortable.Piece) { must(d.insertPieces(t.Context(), c, p)) })
	})
}

func testMirrorLocks(t *testing.T, insert func(*DB, *pgx.Conn, []mirrortable.Piece)) {
	t.Parallel()
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d, other := openWith(t, Options{DSN: dsn}), openWith(t, Options{DSN: dsn})
	w := newMirrorWorld(t, d)
	slow := &mirrorWorld{Store: other.Mirror(), t: t, cat: other}
	appending := func(p mirrortable.Piece) (commit func() error) {
		tx := must(d.pool.Begin(ctx))
		insert(d, tx.Conn(), []mirrortable.Piece{p})
		return func() error { return tx.Commit(ctx) }
	}

	// Enable waits for an acquire that has seen version 1.
	w.ok(whileOpen(t, d, holdCommit(other, func() error { return slow.steal(chainOf(3)) }), func() error { return w.Enable(ctx) }))
	w.open()

	// A key is not retired under its first piece.
	first := w.piece(chainOf(0), 2, 0)
	w.ok(whileOpen(t, d, appending(first), func() error { return w.RetireKeys(ctx, 0) }))
	wantSame(t, "retired", w.status().Keys[0].Retired, time.Time{})

	// A new owner sees the piece that was in flight.
	second := w.piece(chainOf(0), 2, 1)
	w.ok(whileOpen(t, d, appending(second), func() error { return w.steal(chainOf(0)) }))
	w.holds(first, second)

	// So does an absorb.
	short := slotOf(chainOf(1), 2, slotRows)
	short.Slot.Next, short.Refs = short.Slot.Next-1, short.Refs[:slotRows-1]
	w.is(whileOpen(t, d, appending(w.piece(chainOf(1), 2, slotRows-1)), func() error { return w.absorb(short) }), catalog.ErrConflict)

	// Append skips a gate that an absorb holds, and stores the other chains' pieces.
	commit := holdCommit(other, func() error { return slow.absorb(slotOf(chainOf(1), 2, slotRows)) })
	late, free := w.piece(chainOf(1), 2, 0), w.piece(chainOf(2), 2, 0)
	got, err := w.Append(ctx, []mirrortable.Piece{late, free})
	w.ok(errors.Join(err, commit()))
	wantSame(t, "outcomes", got, map[segment.Chain]mirrortable.Outcome{late.Chain: mirrortable.Busy, free.Chain: mirrortable.Stored})
	w.append(mirrortable.Stored, late)
	w.holds(first, second, free)

	// Append waits for a key that is being retired, and then refuses it.
	p := w.piece(chainOf(2), 2, 1)
	p.Key = uuidOf(30)
	w.ok(w.RegisterKey(ctx, p.Key))
	w.is(whileOpen(t, d, holdCommit(other, func() error { return slow.RetireKeys(ctx, 0) }), func() error {
		_, err := w.Append(ctx, []mirrortable.Piece{p})
		return err
	}), catalog.ErrMirrorKeyRetired)
	w.holds(first, second, free)
}

func TestMirrorSchemaVersion(t *testing.T) {
	t.Parallel()
	ctx, opt := t.Context(), Options{DSN: pgserver.NewDatabase(t)}
	d := openWith(t, opt)
	w := newMirrorWorld(t, d)
	reader := Options{DSN: asNewRole(t, opt.DSN, "GRANT SELECT ON ALL TABLES IN SCHEMA strandline TO $role").String(), ReadOnly: true}
	running := openWith(t, reader)
	// A single statement is enough to notice a switch. The released builds run moment with version 1.
	check := func(mode mirrortable.Mode, released string) {
		t.Helper()
		must(running.Terms(ctx, testChain))
		wantSame(t, "mode", running.mode.get(), mode)
		_, err := d.pool.Exec(ctx, moment, schemaVersion)
		wantSame(t, "error of a released build", codeOf(err), released)
	}
	check(mirrortable.Unused, "")
	w.ok(w.Enable(ctx))
	check(mirrortable.Enabled, codeByZero)
	w.ok(errors.Join(w.Drain(ctx), w.Disable(ctx)))
	check(mirrortable.Disabled, "")

	w.open()
	p := w.piece(testChain, 2, 0)
	w.append(mirrortable.Stored, p)
	for _, o := range []Options{opt, reader} {
		fresh := &mirrorWorld{Store: openWith(t, o).Mirror(), t: t}
		wantSame(t, "mode after Open", fresh.Known(), mirrortable.Enabled)
		fresh.holds(p)
	}
	run(t, opt.DSN, "INSERT INTO strandline.goose_db_version (version_id, is_applied) VALUES (999, true)")
	w.refuses(catalog.ErrNewer, w.piece(testChain, 2, 1))
	run(t, opt.DSN, "DELETE FROM strandline.goose_db_version WHERE version_id = 999")

	// A rebuild moves the mirror aside with the rest, and the new catalog has none.
	w.ok(CheckReplace(ctx, opt))
	must(Rename(ctx, opt, "previous"))
	openWith(t, opt)
	w.holds()
	w.refuses(catalog.ErrMirrorOff, p)
	_, others, err := Schemas(ctx, opt)
	w.ok(err)
	wantSame(t, "other initialised catalogs", others, nil)
	previous := &mirrorWorld{Store: openWith(t, Options{DSN: opt.DSN, Schema: "previous", MustExist: true}).Mirror(), t: t}
	previous.holds(p)
}

type queryCounter struct{ atomic.Int64 }

func (q *queryCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	q.Add(1)
	return ctx
}

func (*queryCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestMirrorAppendConnection(t *testing.T) {
	t.Parallel()
	var queries queryCounter
	d := openWith(t, Options{MaxConns: 1, Tracer: &queries})
	w := newMirrorWorld(t, d)
	w.open()
	ctx := catalog.Within(t.Context(), must(d.Session(t.Context())))
	busy := must(d.pool.Acquire(ctx))
	defer busy.Release()
	send := func(ctx context.Context, row int64) error {
		_, err := w.Append(ctx, []mirrortable.Piece{w.piece(testChain, 2, row)})
		return err
	}
	w.ok(send(ctx, 0))
	queries.Store(0)
	w.ok(send(ctx, 1))
	wantSame(t, "statements of an Append", queries.Load(), 1)

	must(busy.Exec(ctx, "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'WITH version%'"))
	w.ok(send(ctx, 2))
	w.is(send(catalog.Within(ctx, "an earlier server"), 3), catalog.ErrSessionEnded)
	var pieces int
	w.ok(busy.QueryRow(ctx, "SELECT count(*) FROM mirror").Scan(&pieces))
	wantSame(t, "pieces", pieces, 3)
}

func TestMirrorBehindPgBouncer(t *testing.T) {
	t.Parallel()
	w := newMirrorWorld(t, openWith(t, Options{DSN: pgserver.PgBouncer(t, pgserver.NewDatabase(t))}))
	w.open()
	p := w.piece(testChain, 2, 0)
	w.append(mirrortable.Stored, p)
	w.holds(p)
}

// An absorb that waits for the gate has already deleted all of its pieces but the last, which can be sent again.
func TestAbsorbDeletesPiecesBeforeItLocksTheGate(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), openWith(t, Options{DSN: pgserver.NewDatabase(t)})
	w := newMirrorWorld(t, d)
	w.open()
	last := w.piece(testChain, 2, 2)
	w.append(mirrortable.Stored, w.piece(testChain, 2, 0), w.piece(testChain, 2, 1), last)
	appending := must(d.pool.Begin(ctx))
	must(appending.Exec(ctx, "SELECT FROM mirror_gate FOR SHARE"))
	var untouched int
	w.ok(whileOpen(t, d, func() error {
		err := d.pool.QueryRow(ctx, "SELECT count(*) FROM (SELECT FROM mirror FOR UPDATE SKIP LOCKED) free").Scan(&untouched)
		must(d.insertPieces(ctx, appending.Conn(), []mirrortable.Piece{last}))
		return errors.Join(err, appending.Commit(ctx))
	}, func() error { return w.absorb(slotOf(testChain, 2, slotRows)) }))
	wantSame(t, "pieces that the absorb had not deleted", untouched, 1)
	w.holds()
}
