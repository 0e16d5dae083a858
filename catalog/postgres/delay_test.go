package postgres

import (
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestLoginOutlastsItsTimeoutWhileTheServerResponds(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for real round trips")
	}
	t.Parallel()
	r := newRelay(t, pgserver.NewDatabase(t))
	u := must(url.Parse(r.dsn))
	set(u, "connect_timeout", "1")
	d := openWith(t, Options{DSN: u.String(), AcquireWait: 2 * time.Second})
	r.delay.Store(int64(300 * time.Millisecond))
	for range 10 {
		must(d.Now(t.Context()))
	}
	d.pool.Reset()
	if _, err := d.Now(t.Context()); err != nil {
		t.Fatal(err)
	}

	r.silentTo.Store(1 << 40)
	d.goneFor = 0
	d.pool.Reset()
	if _, err := d.Now(t.Context()); !errors.Is(err, catalog.ErrUnavailable) {
		t.Errorf("a silent server: %v", err)
	}
}
