package postgres

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// emptyCommits counts the commits that confirm reads.
type emptyCommits struct{ atomic.Int64 }

func (n *emptyCommits) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if q.SQL == emptyMessage {
		n.Add(1)
	}
	return ctx
}

func (*emptyCommits) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

type operation = func(context.Context) error

func changeState(d *DB, c catalog.StateChange) operation {
	return func(ctx context.Context) error { _, err := d.UpdateState(ctx, c); return err }
}

// polls are reads of a record, a missing record, a listing, a chain and the mirror.
func polls(d *DB) []operation {
	return []operation{
		func(ctx context.Context) error { _, err := d.GetState(ctx, "swapped"); return err },
		func(ctx context.Context) error { _, err := d.GetStates(ctx, []string{"brief"}); return err },
		func(ctx context.Context) error { _, err := d.ListState(ctx, "b", "", 0); return err },
		func(ctx context.Context) error { _, err := d.Chain(ctx, chainOf(0)); return err },
		func(ctx context.Context) error { _, err := mirrorStore{d}.Read(ctx, mirrortable.Query{}); return err },
	}
}

func TestReadsReturnOnlyWhatTheStandbyHas(t *testing.T) {
	t.Parallel()
	w, ctx := newStandbyWorld(t), t.Context()
	w.ok(w.standby.Restart(ctx))
	run(t, w.primary.DSN(), "ALTER ROLE viewer SET default_transaction_read_only = on; ALTER ROLE viewer SET synchronous_commit = off")
	var commits emptyCommits
	viewer := w.openAs(t, "viewer", Options{ReadOnly: true, Tracer: &commits})
	writer := w.openAs(t, "app", Options{Tracer: &commits})
	cost := func(operations ...operation) int64 {
		commits.Store(0)
		for _, do := range operations {
			w.ok(do(ctx))
		}
		return commits.Load()
	}
	reads := append(polls(viewer), polls(writer)...)
	cost(reads...)
	wantSame(t, "commits for unchanged results", cost(reads...), 0)
	wantSame(t, "commits for a write", cost(changeState(writer, catalog.StateChange{Key: "swapped", Value: []byte("old"), Expect: catalog.AnyVersion})), 0)
	wantSame(t, "commits for reading its own write", cost(polls(writer)...), 0)
	wantSame(t, "commits for reading another's write", cost(reads...), 1)
	lookUp := func(names ...string) operation {
		return func(ctx context.Context) error {
			_, err := viewer.lookUp(ctx, bytes.Fields([]byte(strings.Join(names, " "))))
			return err
		}
	}
	stored := must(w.db.Streams(ctx, "", 1))[0].Name
	wantSame(t, "commits for new streams", cost(lookUp("a", stored), lookUp(stored, "c")), 2)
	wantSame(t, "commits for the same streams in other queries", cost(lookUp("c", "a"), lookUp(stored)), 0)
	must(w.db.DeleteStream(ctx, stored))
	wantSame(t, "commits for a changed stream", cost(lookUp("a", stored), lookUp(stored)), 1)
	cost(reads...)

	// Without the function, a writer confirms with a write and a reader fails.
	const function = " EXECUTE ON FUNCTION %s "
	grant := func(statement string) {
		run(t, w.primary.DSN(), "DO $$ DECLARE f regprocedure; BEGIN FOR f IN SELECT oid FROM pg_proc WHERE proname = 'pg_logical_emit_message' LOOP "+
			"EXECUTE format('"+statement+"', f); END LOOP; END $$")
	}
	grant("REVOKE" + function + "FROM PUBLIC")
	must(writer.Chains(ctx))
	_, err := viewer.Chains(ctx)
	w.is(err, catalog.ErrUnavailable)
	grant("GRANT" + function + "TO PUBLIC")

	w.ok(w.standby.Stop())
	wantSame(t, "commits for unchanged results without the standby", cost(reads...), 0)
	w.ok(w.standby.Restart(ctx))
	w.ok(changeState(w.db, catalog.StateChange{Key: "brief"})(ctx)) // no reader sees this record
	row := must(w.db.Chain(ctx, chainOf(0)))
	w.ok(w.standby.Stop())
	w.is(w.interrupt("pg_cancel_backend", w.mirroredAppend), catalog.ErrAmbiguous)
	for _, write := range []operation{
		changeState(w.db, catalog.StateChange{Key: "swapped", Value: []byte("new"), Expect: catalog.AnyVersion}),
		changeState(w.db, catalog.StateChange{Key: "brief", Delete: true, Expect: catalog.AnyVersion}),
		func(ctx context.Context) error { return w.db.ReleaseChain(ctx, row.Chain, row.Owner, row.Term) },
	} {
		w.is(w.interrupt("pg_terminate_backend", write), catalog.ErrAmbiguous)
	}
	wantSame(t, "the record for diagnostics", string(must(viewer.GetState(standby.Unconfirmed(ctx), "swapped")).Value), "new")
	viewer.goneFor, writer.goneFor = 0, 0
	refused := changeState(writer, catalog.StateChange{Key: "swapped"})
	changesNothing := func(ctx context.Context) error { return writer.write(ctx, "test", (*tx).know) }
	for _, do := range append(reads, refused, changesNothing) {
		w.is(w.interrupt("pg_cancel_backend", do), errNoStandby)
	}

	// A read that is abandoned leaves no session.
	abandoned, cancel := context.WithCancel(ctx)
	result := w.hang(abandoned, reads[0])
	cancel()
	w.is(<-result, catalog.ErrUnavailable)
	w.until("its session ends", func() bool { return w.waiting() == 0 })

	w.ok(errors.Join(w.primary.Kill(), w.standby.Restart(ctx)))
	w.standby.Promote(t)
	wantSame(t, "the record after a promotion", w.swapped(openWith(t, Options{DSN: w.standby.DSN()})), "old")
}
