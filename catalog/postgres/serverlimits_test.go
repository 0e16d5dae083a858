package postgres

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

// serverLimit is a limit that needs a server, and so real time. Its sides leave room for a busy machine.
type serverLimit struct {
	within, beyond time.Duration
	// prepare returns the step, which reports whether it was given the time that it took.
	prepare func(t *testing.T, dsn string, takes time.Duration) (step func() bool)
}

func TestTimeLimitOfCallsToAServer(t *testing.T) {
	t.Parallel()
	dsn := pgserver.NewDatabase(t)
	openWith(t, Options{DSN: dsn})
	var preparing sync.Mutex
	var cases sync.WaitGroup // they only wait, so -parallel should not limit them
	defer cases.Wait()
	for name, l := range map[string]serverLimit{
		"ping, 3s":           {time.Second, 7 * time.Second, slowPing},
		"lock, 10s":          {5 * time.Second, 20 * time.Second, slowLock},
		"commit, 15s":        {8 * time.Second, 25 * time.Second, slowCommit},
		"statement, 30s":     {20 * time.Second, 45 * time.Second, slowStatement},
		"confirmation, 5s":   {2 * time.Second, 10 * time.Second, slowConfirmation},
		"pooler, 2.5s to 5s": {500 * time.Millisecond, 6 * time.Second, longUseBehindAPooler},
	} {
		for takes, want := range map[time.Duration]bool{l.within: true, l.beyond: false} {
			cases.Go(func() {
				t.Run(fmt.Sprintf("%s/%v", name, takes), func(t *testing.T) {
					step := func() func() bool {
						preparing.Lock()
						defer preparing.Unlock()
						return l.prepare(t, dsn, takes)
					}()
					wantSame(t, "in time", step(), want)
				})
			})
		}
	}
}

func succeededOr(t *testing.T, err, timeout error) bool {
	t.Helper()
	if err != nil && !errors.Is(err, timeout) {
		t.Errorf("got %v, want %v", err, timeout)
	}
	return err == nil
}

func slowPing(t *testing.T, dsn string, takes time.Duration) func() bool {
	r := newRelay(t, dsn)
	config := must(pgx.ParseConfig(r.dsn))
	config.DialFunc = newDialer(time.Minute, defaultStatementTimeout).dial
	c := must(pgx.ConnectConfig(t.Context(), config))
	return func() bool {
		defer func() { _ = c.Close(t.Context()) }()
		wantSame(t, "a ping is due", shouldPing(t.Context(), pgxpool.ShouldPingParams{Conn: c, IdleDuration: time.Hour}), true)
		r.delay.Store(int64(takes / 2))
		defer r.delay.Store(0)
		return c.Ping(t.Context()) == nil
	}
}

func slowLock(t *testing.T, dsn string, takes time.Duration) func() bool {
	ctx, d, key := t.Context(), openWith(t, Options{DSN: dsn}), int64(takes)
	holder := must(pgx.Connect(ctx, dsn))
	must(holder.Exec(ctx, "SELECT pg_advisory_lock($1)", key))
	return func() bool {
		release := sync.OnceFunc(func() { _ = holder.Close(ctx) })
		defer release()
		time.AfterFunc(takes, release)
		err := d.write(ctx, "test", func(x *tx) error {
			_, err := x.execN("SELECT pg_advisory_xact_lock($1)", key)
			return err
		})
		return succeededOr(t, err, catalog.ErrUnavailable)
	}
}

func slowCommit(t *testing.T, dsn string, takes time.Duration) func() bool {
	d := openWith(t, Options{DSN: dsn})
	return func() bool {
		err := d.write(t.Context(), "test", func(x *tx) error {
			err := x.know()
			x.exec("SELECT pg_sleep($1)", takes.Seconds()) // sent together with COMMIT
			return err
		})
		return succeededOr(t, err, catalog.ErrAmbiguous)
	}
}

func slowStatement(t *testing.T, dsn string, takes time.Duration) func() bool {
	d := openWith(t, Options{DSN: dsn})
	return func() bool {
		err := d.read(t.Context(), "test", func(x *tx) error {
			_, err := x.execN("SELECT pg_sleep($1)", takes.Seconds())
			return err
		})
		return succeededOr(t, err, catalog.ErrUnavailable)
	}
}

// slowConfirmation replaces the function of the empty commit with one that waits, as a slow standby would.
func slowConfirmation(t *testing.T, dsn string, takes time.Duration) func() bool {
	ctx, d := t.Context(), openWith(t, Options{DSN: dsn})
	c := must(d.pool.Acquire(ctx))
	t.Cleanup(c.Release)
	must(c.Exec(ctx, fmt.Sprintf(`CREATE SCHEMA slow%[1]d; SET search_path = slow%[1]d, pg_catalog;
		CREATE FUNCTION pg_logical_emit_message(bool, text, text) RETURNS void LANGUAGE sql AS 'SELECT pg_sleep(%[1]d)'`, int(takes.Seconds()))))
	return func() bool { return succeededOr(t, d.commitNothing(ctx, c.Conn()), errNoStandby) }
}

func longUseBehindAPooler(t *testing.T, dsn string, takes time.Duration) func() bool {
	d := openWith(t, Options{DSN: pgserver.PgBouncer(t, dsn), ReadOnly: true, MaxConns: 1})
	use := func(duration time.Duration) *pgx.Conn {
		c := must(d.pool.Acquire(t.Context()))
		defer c.Release()
		time.Sleep(duration)
		return c.Conn()
	}
	return func() bool {
		d.pool.Reset()
		return use(takes) == use(0)
	}
}

func TestTimeLimitOfACommitsWaitForTheStandby(t *testing.T) {
	t.Parallel()
	w := newStandbyWorld(t)
	began := time.Now()
	result := w.hang(t.Context(), w.singleStatement)
	time.Sleep(time.Second - time.Since(began))
	// A busy machine can delay this probe beyond the limit, so the server's own measurement decides.
	if s := w.probe(w.db); s.Waiting > 0 && s.Longest < 2*time.Second {
		t.Errorf("a commit counts as stalled too early: %+v", s)
	}
	time.Sleep(2500 * time.Millisecond)
	wantSame(t, "stalled commits", w.probe(w.db).Waiting, 1)
	run(t, w.primary.DSN(), "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	w.is(<-result, catalog.ErrAmbiguous)
}

func TestTimeLimitOfABlockingTransaction(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d := openWith(t, Options{DSN: dsn, LockTimeout: 20 * time.Second})
	for marks, withinLimit := range map[string]time.Duration{markCurrent: 500 * time.Millisecond, markCurrent + ";" + markSlow: 3 * time.Second} {
		holder := must(pgx.Connect(ctx, dsn))
		must(holder.Exec(ctx, "BEGIN;"+marks+";SET idle_in_transaction_session_timeout = 0;"+lockAuditors+" IN SHARE MODE"))
		blocked := make(chan error, 1)
		go func() {
			_, err := d.RegisterAuditor(ctx, "a", time.Minute)
			blocked <- err
		}()
		time.Sleep(withinLimit)
		if _, err := holder.Exec(ctx, "SELECT 1"); err != nil {
			t.Errorf("the session was ended within %v: %v", withinLimit, err)
		}
		if err := <-blocked; err != nil {
			t.Errorf("the session was not ended after its limit: %v", err)
		}
		_ = holder.Close(ctx)
	}
}
