package postgres

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// reclaimTimeout ends a vacuum whose server has vanished. One that is merely slow is left to autovacuum.
	reclaimTimeout = 5 * time.Minute
	// minReclaimBytes are worth a connection and a vacuum.
	minReclaimBytes = 8 << 20
)

// reclaimer vacuums the mirror table by volume. Autovacuum comes only once per minute, in which a busy
// writer deletes gigabytes of pieces.
type reclaimer struct {
	running atomic.Bool
	done    sync.WaitGroup

	// The fields below are guarded by vacuumDebt.mu.
	last   int64 // vacuumDebt.appended when the last vacuum began
	began  time.Time
	cancel context.CancelFunc
}

// reclaimEvery starts a vacuum if so many bytes were appended since the last one. It does not wait.
func (d *DB) reclaimEvery(bytes, appended int64) {
	r := &d.reclaim
	if appended-r.last < bytes || r.running.Load() {
		return
	}
	if d.enter() != nil {
		return
	}
	defer d.closing.RUnlock()
	ctx, cancel := context.WithTimeout(context.Background(), reclaimTimeout)
	r.last, r.began, r.cancel = appended, time.Now(), cancel
	r.running.Store(true)
	r.done.Go(func() {
		defer r.running.Store(false)
		defer cancel()
		err := d.vacuumMirror(ctx)
		if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			d.watchdog.logger.Warn("cannot vacuum the mirror table; it grows until autovacuum runs", "error", err)
		}
	})
}

// vacuumMirror has a connection of its own, because it takes longer than any catalog operation. PostgreSQL
// skips the table if another vacuum is running, or if the role does not own it.
func (d *DB) vacuumMirror(ctx context.Context) error {
	c, err := connectOutsidePool(ctx, d.pool.Config())
	if err != nil {
		return err
	}
	_, err = c.Exec(ctx, "VACUUM (SKIP_LOCKED) "+pgx.Identifier{d.schema, "mirror"}.Sanitize())
	return errors.Join(err, c.Close(ctx))
}

// stop needs DB.closing locked, so that no vacuum starts meanwhile.
func (r *reclaimer) stop() {
	if r.cancel != nil {
		r.cancel()
	}
	r.done.Wait()
}
