package postgres

import (
	"context"
	"errors"
	"io"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

const lockAuditors = "LOCK TABLE strandline.auditor"

func takeLock(x *tx) error {
	x.exec(lockAuditors)
	return x.flush()
}

// withoutTimeouts leaves only the watchdog to notice a silent connection.
func withoutTimeouts(t *testing.T, d *DB) context.Context {
	d.dialer.response.Store(int64(time.Hour))
	d.dialer.ping.Store(int64(time.Hour))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestWatchdogReplacesSilentConnections(t *testing.T) {
	t.Parallel()
	d, r := silentPool(t)
	ctx := withoutTimeouts(t, d)
	r.silence()
	if _, err := d.Now(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestWatchdogSkipsASilentFirstHost(t *testing.T) {
	t.Parallel()
	dsn := pgserver.NewDatabase(t)
	r := newRelay(t, dsn)
	u := must(url.Parse(r.dsn))
	u.Host += "," + must(url.Parse(dsn)).Host
	set(u, "connect_timeout", "3600")
	d := openWith(t, Options{DSN: u.String(), AcquireWait: time.Minute})
	ctx := withoutTimeouts(t, d)
	r.silentTo.Store(1 << 40)
	d.pool.Reset()
	if _, err := d.Now(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAnotherPrimaryReplacesAServer(t *testing.T) {
	t.Parallel()
	primary := &backend{serverRun: serverRun{session: "a"}}
	for other, want := range map[backend]bool{
		{serverRun{session: "b"}, false}: true,
		{serverRun{session: "b"}, true}:  false,
		{serverRun{session: "a"}, false}: false,
		{}:                               false,
	} {
		if primary.replacedBy(&other) != want || other.replacedBy(primary) != want {
			t.Errorf("%+v: want %t", other, want)
		}
	}
}

// The dead process is a 0.4.0 writer with one session in a COPY, and three queued for its lock.
func TestAbandonedSessionsAreEnded(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d := openWith(t, Options{DSN: dsn, LockTimeout: time.Minute})
	var running sync.WaitGroup
	defer running.Wait()
	rows, feed := io.Pipe()
	defer func() { _ = feed.Close() }()
	for i := range 4 {
		c := must(pgx.Connect(ctx, dsn))
		t.Cleanup(func() { _ = c.Close(ctx) })
		must(c.Exec(ctx, "SELECT pg_advisory_lock_shared(1398035020, 1001); SET lock_timeout = '30s'; BEGIN"))
		if i > 0 {
			running.Go(func() { _, _ = c.Exec(ctx, lockAuditors) })
			continue
		}
		must(c.Exec(ctx, lockAuditors))
		running.Go(func() { _, _ = c.PgConn().CopyFrom(ctx, rows, "COPY strandline.auditor FROM STDIN") })
	}
	for range 2 { // the first may have overtaken the queued sessions
		if err := d.write(ctx, "test", takeLock); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLiveSessionsKeepTheirLocks(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d := openWith(t, Options{DSN: dsn, LockTimeout: abandonedAfter + 2*probeInterval})
	var holders []*pgx.Conn
	for _, login := range []string{"SELECT 'an operator'", markCurrent + ";" + markSlow, markCurrent + ";" + markExempt} {
		c := must(pgx.Connect(ctx, dsn))
		t.Cleanup(func() { _ = c.Close(ctx) })
		must(c.Exec(ctx, "BEGIN;"+login+";"+lockAuditors+" IN SHARE MODE"))
		holders = append(holders, c)
	}
	busy := must(d.pool.Begin(ctx))
	must(busy.Exec(ctx, lockAuditors+" IN SHARE MODE"))
	slept := make(chan error)
	go func() {
		_, err := busy.Exec(ctx, "SELECT pg_sleep(2.5)")
		slept <- errors.Join(err, busy.Commit(ctx))
	}()
	if err := d.write(ctx, "test", takeLock); !errors.Is(err, catalog.ErrUnavailable) || codeOf(err) != codeLockTimeout {
		t.Errorf("%v, want a lock timeout", err)
	}
	if err := errors.Join(<-slept, holders[0].Ping(ctx), holders[1].Ping(ctx), holders[2].Ping(ctx)); err != nil {
		t.Error(err)
	}
}

func TestEndedTransactionIsRetriedAsSlow(t *testing.T) {
	t.Parallel()
	d := openWith(t, Options{DSN: pgserver.NewDatabase(t)})
	var limit string
	attempts := 0
	err := d.write(t.Context(), "test", func(x *tx) error {
		if attempts++; attempts == 1 {
			if err := errors.Join(takeLock(x), d.write(t.Context(), "other", takeLock)); err != nil {
				t.Error(err)
			}
		}
		_, err := x.one("SELECT current_setting('idle_in_transaction_session_timeout')", nil, &limit)
		return err
	})
	if err != nil || attempts != 2 || limit != "8s" {
		t.Errorf("%d attempts, limit %s: %v", attempts, limit, err)
	}
}

// The process dies in the middle of a pipeline, where no timeout of the server applies.
func TestSlowProcessThatDiesLosesItsLocks(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d := openWith(t, Options{DSN: dsn, LockTimeout: 20 * time.Second})
	c := must(pgx.Connect(ctx, dsn))
	t.Cleanup(func() { _ = c.Close(ctx) })
	must(c.Exec(ctx, "BEGIN;"+markCurrent+";"+markSlow+";"+lockAuditors))
	pipeline := c.PgConn().StartPipeline(ctx)
	pipeline.SendQueryParams("SELECT 1", nil, nil, nil, nil)
	if err := errors.Join(pipeline.Flush(), d.write(ctx, "test", takeLock)); err != nil {
		t.Fatal(err)
	}
}

func TestPatienceAfterALostConnection(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		had, want patience
		took      time.Duration
		err       error
	}{
		"no standby":              {took: time.Minute, err: errNoStandby},
		"silent server":           {took: time.Minute, err: errSilent},
		"deadline":                {took: time.Minute, err: context.DeadlineExceeded},
		"short transaction":       {took: time.Second, err: io.EOF},
		"one freeze":              {took: time.Minute, err: io.EOF, want: patienceSlow},
		"within the raised limit": {had: patienceSlow, took: abandonedAfter, err: io.EOF},
		"still too slow":          {had: patienceSlow, took: time.Minute, err: io.EOF, want: patienceExempt},
	} {
		var ended endedSessions
		ended.note(c.had, c.took, c.err)
		if got := ended.patience(); got != c.want {
			t.Errorf("%s: patience %d, want %d", name, got, c.want)
		}
	}
}
