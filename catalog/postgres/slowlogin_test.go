package postgres

import (
	"net/url"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

// withBusyConnection opens a catalog whose next call needs a login. The returned function checks
// that the pool has kept the connection that it had.
func withBusyConnection(t *testing.T, connectSeconds string) (*DB, *relay, func()) {
	t.Helper()
	if testing.Short() {
		t.Skip("it waits for real logins")
	}
	r := newRelay(t, pgserver.NewDatabase(t))
	u := must(url.Parse(r.dsn))
	set(u, "connect_timeout", connectSeconds)
	d := openWith(t, Options{DSN: u.String(), AcquireWait: time.Minute})
	d.pool.Reset()
	busy := must(d.pool.Acquire(t.Context()))
	t.Cleanup(busy.Release)
	return d, r, func() {
		t.Helper()
		first, kept := busy.Conn(), false
		busy.Release()
		for _, c := range d.pool.AcquireAllIdle(t.Context()) {
			kept = kept || c.Conn() == first
			c.Release()
		}
		if !kept {
			t.Error("a failed login discarded a working connection")
		}
	}
}

func TestSlowLoginSucceedsOnItsSecondAttempt(t *testing.T) {
	t.Parallel()
	d, r, wantKept := withBusyConnection(t, "2")
	r.startup.Store(int64(4 * time.Second))
	before := d.pool.Stat().NewConnsCount()
	_, err := d.Now(t.Context())
	if logins := d.pool.Stat().NewConnsCount() - before; err != nil || logins > 2 {
		t.Errorf("%d logins: %v", logins, err)
	}
	wantKept()
}

func TestOvertakenLoginKeepsTheOtherConnections(t *testing.T) {
	t.Parallel()
	d, r, wantKept := withBusyConnection(t, "3600")
	r.silentOne.Store(r.accepted.Load() + 1)
	if _, err := d.Now(withoutTimeouts(t, d)); err != nil {
		t.Error(err)
	}
	wantKept()
}
