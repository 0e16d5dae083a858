package postgres

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestIncarnationsCountRestoresAndRestarts(t *testing.T) {
	ctx, s := t.Context(), pgserver.Start(t, pgserver.Options{})
	run(t, s.DSN(), "CREATE DATABASE tier")
	d := openWith(t, Options{DSN: pgserver.DSN("tier", s)})
	after := func(event string, err error, want int64) {
		t.Helper()
		if err != nil {
			t.Fatal(event, err)
		}
		must(d.Now(ctx))
		wantSame(t, "incarnations after "+event, d.Incarnations(), want)
	}
	d.pool.Reset()
	after("a backup and new connections", s.Backup(ctx, "tier"), 1)
	after("a restore", s.Restore(ctx, "tier"), 2)
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	after("a restart", s.Restart(ctx), 3)
}

func TestIncarnationsCountRestoresIntoASlowDatabase(t *testing.T) {
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d := openWith(t, Options{DSN: dsn})
	afterARead := func() int64 {
		d.reached.watchesTables(true)
		must(d.Streams(ctx, "", 1))
		return d.Incarnations()
	}
	before := afterARead()
	wantSame(t, "incarnations without a restore", afterARead(), before)
	run(t, dsn, "CREATE TABLE saved AS TABLE settings; TRUNCATE settings; INSERT INTO settings TABLE saved")
	wantSame(t, "incarnations after restoring the rows", afterARead(), before+1)
	run(t, dsn, "DROP TABLE settings; ALTER TABLE saved RENAME TO settings")
	wantSame(t, "incarnations after restoring the table", afterARead(), before+2)
}
