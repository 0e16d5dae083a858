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
