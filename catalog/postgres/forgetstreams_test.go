package postgres

import (
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

func TestALevelExcludesOlderReleases(t *testing.T) {
	t.Parallel()
	t.Run("0.6.0", func(t *testing.T) {
		const login = "SELECT pg_advisory_lock_shared(1398035020, n) FROM generate_series(1001, 1004) n"
		testExcludes(t, login, catalog.ForgetBatch{Exclude06: true}, after06Version)
	})
	t.Run("0.7.0", func(t *testing.T) {
		const login = "SELECT pg_advisory_lock_shared(1398035020, n) FROM generate_series(1001, 1005) n"
		testExcludes(t, login, catalog.ForgetBatch{Exclude06: true, Exclude07: true}, after07Version)
	})
}

func testExcludes(t *testing.T, olderLogin string, b catalog.ForgetBatch, excluding int64) {
	t.Parallel()
	ctx, opt := t.Context(), Options{DSN: pgserver.NewDatabase(t)}
	d := openWith(t, opt)
	reader := Options{DSN: asNewRole(t, opt.DSN, "GRANT SELECT ON ALL TABLES IN SCHEMA strandline TO $role").String(), ReadOnly: true}
	running := openWith(t, reader)
	must(running.Now(ctx))
	config := must(pgx.ParseConfig(opt.DSN))
	config.RuntimeParams["application_name"] = "strandline"
	older := must(pgx.ConnectConfig(ctx, config))
	defer func() { _ = older.Close(ctx) }()
	must(older.Exec(ctx, olderLogin+"; SELECT pg_sleep(1.1)")) // it is no longer connecting
	if _, err := d.ForgetStreams(ctx, b); !errors.Is(err, forgotten.ErrOlderProcess) {
		t.Fatalf("with an older session: %v", err)
	}
	released := func(want int64) {
		t.Helper()
		var version int64
		if err := d.pool.QueryRow(ctx, "SELECT max(version_id) FROM goose_db_version WHERE is_applied").Scan(&version); err != nil || version != want {
			t.Fatalf("an older release sees version %d, want %d: %v", version, want, err)
		}
	}
	released(schemaVersion)
	if err := older.Close(ctx); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		_, err := d.ForgetStreams(ctx, b)
		if err == nil {
			break
		}
		if !errors.Is(err, forgotten.ErrOlderProcess) || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	released(excluding)
	for _, c := range []*DB{running, openWith(t, opt), openWith(t, reader)} {
		must(c.Terms(ctx, testChain))
		wantSame(t, "mirror mode", c.mode.get(), mirrortable.Unused)
	}

	must(d.ForgetStreams(ctx, catalog.ForgetBatch{}))
	w := newMirrorWorld(t, d)
	w.ok(w.Enable(ctx))
	w.ok(errors.Join(w.Drain(ctx), w.Disable(ctx)))
	released(excluding)
	w.open()
	w.append(mirrortable.Stored, w.piece(testChain, 2, 0))
}
