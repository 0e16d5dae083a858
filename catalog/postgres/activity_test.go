package postgres

import (
	"context"
	"log/slog"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

const createSwitchingLogin = "CREATE ROLE generated LOGIN NOINHERIT PASSWORD 'p' IN ROLE app; ALTER ROLE generated SET role = app"

// switchingLogin returns the DSN of a login that switches to the catalog's owner.
func switchingLogin(t *testing.T, server *pgserver.Server) string {
	run(t, server.DSN(), "CREATE ROLE app; GRANT CREATE ON DATABASE postgres TO app; "+createSwitchingLogin)
	u := must(url.Parse(server.DSN()))
	u.User = url.UserPassword("generated", "p")
	return u.String()
}

func TestSetRoleDoesNotHideWaitingCommits(t *testing.T) {
	t.Parallel()
	server := pgserver.Start(t, pgserver.Options{NoSync: true})
	var watch latency.Database
	w := &standbyWorld{primary: server, db: openWith(t, Options{DSN: switchingLogin(t, server), MaxConns: 2, Watch: &watch})}
	w.mirrorWorld = newMirrorWorld(t, w.db)
	w.standby = server.Standby(t, true)
	w.ok(w.standby.Stop())
	w.db.goneFor = 0
	write := func(key string) operation {
		return func(ctx context.Context) error {
			_, err := w.db.UpdateState(ctx, catalog.StateChange{Key: key, Value: []byte("v")})
			return err
		}
	}
	result := w.hang(t.Context(), write("first"))
	w.until("the probe reports the commit", func() bool { return w.probe(w.db).Waiting == 1 })
	// On a busy machine, this process's timer can fire after the server has counted the same delay.
	w.until("the commit is overdue here too", func() bool { return w.db.commits.overdue.Load() > 0 || w.db.commits.abandoned.Load() })
	w.is(write("second")(t.Context()), errNoStandby)
	wantSame(t, "the shortage", watch.Shortage(), latency.NoStandby)
	var role string
	w.ok(w.db.pool.QueryRow(t.Context(), "SELECT current_user").Scan(&role))
	wantSame(t, "the role after the probe", role, "app")
	w.ok(w.standby.Restart(t.Context()))
	<-result
}

func TestSetRoleDoesNotHideAbandonedSessions(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), switchingLogin(t, pgserver.Start(t, pgserver.Options{NoSync: true}))
	d := openWith(t, Options{DSN: dsn, LockTimeout: time.Minute})
	c := must(pgx.Connect(ctx, dsn))
	defer func() { _ = c.Close(ctx) }()
	must(c.Exec(ctx, markCurrent+"; BEGIN; "+lockAuditors))
	if err := d.write(ctx, "test", takeLock); err != nil {
		t.Fatal(err)
	}
}

func TestWatchSeesLatencyAndShortages(t *testing.T) {
	t.Parallel()
	var watch latency.Database
	d := openWith(t, Options{DSN: pgserver.NewDatabase(t), Watch: &watch})
	if d.Latency() <= 0 || watch.Shortage() != "" {
		t.Fatalf("after Open, the latency is %v and the shortage %q", d.Latency(), watch.Shortage())
	}
	raise := func(code string) latency.Shortage {
		_, err := d.pool.Exec(t.Context(), "DO $$BEGIN RAISE SQLSTATE '"+code+"'; END$$")
		wantSame(t, "the error", codeOf(err), code)
		return watch.Shortage()
	}
	wantSame(t, "after a refused login", raise(codeTooMany), latency.NoConnections)
	wantSame(t, "after a refused write", raise(codeDiskFull), latency.NoDisk)
}

func TestFsyncWarningSparesNeon(t *testing.T) {
	t.Parallel()
	server := pgserver.Start(t, pgserver.Options{NoSync: true})
	warns := func() bool {
		var log strings.Builder
		d := openWith(t, Options{DSN: server.DSN(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
		return d.Close() == nil && strings.Contains(log.String(), "fsync")
	}
	wantSame(t, "a warning on PostgreSQL", warns(), true)
	run(t, server.DSN(), "ALTER DATABASE postgres SET neon.timeline_id = 'de200bd4'")
	wantSame(t, "a warning on Neon", warns(), false)
}
