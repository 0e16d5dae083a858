package postgres

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestOnlySilenceTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		c := &timedConn{Conn: client, dialer: newDialer(connectTimeout, defaultStatementTimeout)}
		for range 3 { // neither idle time nor a slow statement counts
			time.AfterFunc(time.Hour+defaultStatementTimeout, func() { _, _ = server.Write([]byte{0}) })
			time.Sleep(time.Hour)
			if _, err := c.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		_, err := c.Read(make([]byte, 1))
		if !errors.Is(err, errSilent) || !gone(err) || certain(err) || time.Since(began) != defaultStatementTimeout+responseMargin {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// silentPool opens a catalog with a full pool of idle connections, and a relay to silence them.
func silentPool(t *testing.T) (*DB, *relay) {
	t.Helper()
	r := newRelay(t, pgserver.NewDatabase(t))
	d := openWith(t, Options{DSN: r.dsn, MaxConns: 3, AcquireWait: time.Minute})
	d.goneFor = time.Minute
	var held []*pgxpool.Conn
	for range 3 {
		held = append(held, must(d.pool.Acquire(t.Context())))
	}
	for _, c := range held {
		c.Release()
	}
	return d, r
}

func TestSilentConnectionsAreReplaced(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"idle", "reading", "committing"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			d, r := silentPool(t)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			d.dialer.response.Store(int64(time.Hour))
			silence := func() {
				d.dialer.response.Store(int64(50 * time.Millisecond))
				r.silence()
			}
			hits := 0
			d.hook = &hook{
				before: func(x *tx) error {
					if hits == 0 && (when == "reading" || when == "committing" && x.ctx != ctx) {
						hits++
						silence()
					}
					return nil
				},
				after: func(_ *tx, err error) error {
					d.dialer.response.Store(int64(time.Hour))
					return err
				},
			}
			if when == "idle" {
				r.silence()
				d.dialer.ping.Store(int64(50 * time.Millisecond))
				time.Sleep(time.Second + time.Millisecond) // long enough for a ping
			}
			err := d.Audit(ctx, "test", when, "")
			if when == "committing" && errors.Is(err, catalog.ErrAmbiguous) && errors.Is(err, errSilent) {
				err = d.Audit(ctx, "test", when, "")
			} else if when == "committing" {
				t.Errorf("%v, want an unknown outcome", err)
			}
			if rows, rerr := d.AuditRows(ctx, 0, 10); err != nil || len(rows) != 1 || r.silentTo.Load() == 0 {
				t.Errorf("%d rows, %v, %v", len(rows), err, rerr)
			}
		})
	}
}
