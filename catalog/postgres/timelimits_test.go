package postgres

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/internal/harness/limittest"
)

// measuredDialer has seen one round trip with the case's delay.
func measuredDialer(c *limittest.Case) *dialer {
	d := newDialer(connectTimeout, defaultStatementTimeout)
	call := d.latency.Reads.Begin(0)
	time.Sleep(c.Delays.Catalog)
	call.End(true)
	return d
}

func TestTimeLimitOfAResponse(t *testing.T) {
	limittest.Limit{Usual: 750 * time.Millisecond, Trips: 1}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		var suspected atomic.Bool
		var login pgx.ConnConfig
		login.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(c.Takes)
			return nil, net.ErrClosed
		}
		attachLink(&login, measuredDialer(c), func(*link) { suspected.Store(true) })
		if _, err := login.DialFunc(t.Context(), "", ""); !errors.Is(err, net.ErrClosed) {
			t.Errorf("the wait ended with %v", err)
		}
		return !suspected.Load()
	})
}

func TestTimeLimitOfWaitsForAConnection(t *testing.T) {
	responded := errors.New("the server has responded")
	for usual, call := range map[time.Duration]func(context.Context, *DB) error{
		10 * time.Second: func(ctx context.Context, d *DB) error {
			_, err := d.acquire(ctx)
			return err
		},
		5 * time.Second: func(ctx context.Context, d *DB) error {
			_, err := d.appendWithRetry(ctx, nil)
			return err
		},
	} {
		limittest.Limit{Usual: usual, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
			config := must(pgxpool.ParseConfig("host=unused.invalid"))
			config.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
				time.Sleep(c.Takes)
				return responded
			}
			pool := must(pgxpool.NewWithConfig(t.Context(), config))
			defer pool.Close()
			d := &DB{pool: pool, appendPool: pool, dialer: measuredDialer(c), acquireWait: defaultAcquireWait}
			d.queue.permits = make(chan struct{}, 1)
			return errors.Is(call(t.Context(), d), responded)
		})
	}
}

func TestTimeLimitOfALogin(t *testing.T) {
	responded := errors.New("the server has responded")
	limittest.Limit{Usual: 3 * time.Second, Trips: 8}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		config := connConfig{Config: must(pgxpool.ParseConfig("host=127.0.0.1 sslmode=disable")), dialer: measuredDialer(c)}
		login := config.login()
		login.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
			select {
			case <-time.After(c.Takes):
				return nil, responded
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		_, err := pgx.ConnectConfig(t.Context(), login)
		return errors.Is(err, responded)
	})
}
