package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func wantStreams(t *testing.T, d *DB, n int) {
	t.Helper()
	if streams, err := d.Streams(t.Context(), "", 0); err != nil || len(streams) != n {
		t.Fatalf("%d streams, %v; want %d", len(streams), err, n)
	}
}

func openWithStreams(t *testing.T, opt Options, n int) {
	t.Helper()
	d := openWith(t, opt)
	prepareChain(t, d)
	if _, err := d.AbsorbSlot(t.Context(), slotOf(testChain, 1, n)); err != nil {
		t.Fatal(err)
	}
}

func TestPgBouncerSessionMode(t *testing.T) {
	for _, setting := range []string{"", "ignore_startup_parameters = search_path"} {
		direct := pgserver.NewDatabase(t)
		pooled := pgserver.PgBouncer(t, direct, setting)
		openWithStreams(t, Options{DSN: pooled}, 600)
		for _, dsn := range []string{pooled, direct} {
			wantStreams(t, openWith(t, Options{DSN: dsn, Schema: DefaultSchema, ReadOnly: true}), 600)
		}
	}
}

func TestPgBouncerWithFewerConnectionsThanProcesses(t *testing.T) {
	direct := pgserver.NewDatabase(t)
	openWithStreams(t, Options{DSN: direct}, 3)
	pooled := pgserver.PgBouncer(t, direct, "default_pool_size = 3")
	for given, want := range map[int]int32{0: pooledMaxConns, 2: 2, 8: 8, 16: 16} {
		d := openWith(t, Options{DSN: pooled, ReadOnly: true, MaxConns: given})
		wantStreams(t, d, 3)
		if got := d.pool.Config().MaxConns; got != want {
			t.Errorf("MaxConns %d: the pool has %d, want %d", given, got, want)
		}
	}
}

func TestPgBouncerWithoutSessionsIsRefused(t *testing.T) {
	direct := pgserver.NewDatabase(t)
	for _, mode := range []string{"transaction", "statement", "transaction\ndefault_pool_size = 1", "transaction\nserver_round_robin = 1\nmin_pool_size = 2"} {
		pooled := pgserver.PgBouncer(t, direct, "pool_mode = "+mode)
		for _, readOnly := range []bool{false, true} {
			_, err := Open(t.Context(), Options{DSN: pooled, ReadOnly: readOnly})
			if !errors.Is(err, catalog.ErrInvalid) || !strings.Contains(err.Error(), "pool_mode = session") {
				t.Errorf("%q: %v", mode, err)
			}
		}
	}
	if _, err := Open(t.Context(), Options{DSN: direct, MustExist: true}); !errors.Is(err, catalog.ErrNotFound) {
		t.Errorf("a refused start created a catalog: %v", err)
	}
}

func TestCatalogMisplacedByPoolerStaysInUse(t *testing.T) {
	dsn := pgserver.NewDatabase(t)
	openWithStreams(t, Options{DSN: dsn, Schema: "public"}, 3)
	run(t, dsn, "CREATE SCHEMA "+DefaultSchema)
	run(t, dsn, "DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET search_path = public', current_database()); END $$")
	wantStreams(t, openWith(t, Options{DSN: dsn}), 3)
	wantStreams(t, openWith(t, Options{DSN: dsn, Schema: DefaultSchema}), 0)
}
