package postgres

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestPasswordFileIsReadAgain(t *testing.T) {
	t.Parallel()
	dsn, file := pgserver.NewDatabase(t), filepath.Join(t.TempDir(), "pgpass")
	openWithStreams(t, Options{DSN: dsn}, 3)
	u := asNewRole(t, dsn, "GRANT SELECT ON ALL TABLES IN SCHEMA strandline TO $role")
	role := u.User.Username()
	u.User = url.User(role)
	set(u, "passfile", file)
	write := func(password string) {
		if err := os.WriteFile(file, []byte("*:*:*:*:"+password+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("test")
	d := openWith(t, Options{DSN: u.String(), ReadOnly: true})
	for _, change := range []string{"NOLOGIN", "LOGIN PASSWORD 'rotated'"} {
		run(t, dsn, "ALTER ROLE "+role+" "+change)
		d.pool.Reset()
		if _, err := d.Now(t.Context()); !errors.Is(err, catalog.ErrUnavailable) {
			t.Errorf("%s: %v", change, err)
		}
	}
	write("rotated")
	wantStreams(t, d, 3)
}

func TestReaderLeavesAReadOnlyServer(t *testing.T) {
	t.Parallel()
	dsn := pgserver.NewDatabase(t)
	openWith(t, Options{DSN: dsn})
	config := openWith(t, Options{DSN: dsn, ReadOnly: true, MaxConns: 1}).pool.Config()
	if config.PrepareConn == nil {
		t.Fatal("a reader does not check its connections")
	}
	followPrimary(config, 0)
	config.ShouldPing = nil
	pool := must(pgxpool.NewWithConfig(t.Context(), config))
	defer pool.Close()
	for i, readOnly := range []string{"off", "on", "off"} {
		must(pool.Exec(t.Context(), "SET default_transaction_read_only = "+readOnly))
		if got, want := pool.Stat().NewConnsCount(), int64(1+i/2); got != want {
			t.Errorf("statement %d: %d connections, want %d", i, got, want)
		}
	}
}

func TestProxyThatDoesNotPool(t *testing.T) {
	t.Parallel()
	r := newRelay(t, pgserver.NewDatabase(t))
	r.ownPID.Store(true)
	maxConns := func(setting string) int { return openWith(t, Options{DSN: r.dsn + setting}).Pool().Max }
	// An overloaded server can be too slow to end a backend, which looks like pooling.
	for tries := 1; maxConns("") != defaultMaxConns; tries++ {
		if tries == 10 {
			t.Fatal("the proxy is taken for a pooler")
		}
	}
	if got := maxConns("&pooler=session"); got != pooledMaxConns {
		t.Errorf("pooler=session: %d connections", got)
	}
	if _, err := Open(t.Context(), Options{DSN: r.dsn + "&pooler=yes"}); !errors.Is(err, catalog.ErrInvalid) || !strings.Contains(err.Error(), "pooler") {
		t.Errorf("pooler=yes: %v", err)
	}
}

func TestPoolerDetectionCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	pooled := pgserver.PgBouncer(t, pgserver.NewDatabase(t))
	if got := openWith(t, Options{DSN: pooled + "&pooler=none"}).Pool().Max; got != defaultMaxConns {
		t.Errorf("%d connections", got)
	}
}
