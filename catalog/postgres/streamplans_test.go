package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/segment"
)

func streamOnly(n int) catalog.PlanRequest {
	return catalog.PlanRequest{Stream: fmt.Sprintf("stream-%d-%06d", testChain.Shard, n), StreamOnly: true}
}

// holdLookup starts a lookup, and keeps it in flight after its query has returned. The second
// query fails with an error, unless that is nil.
func holdLookup(t *testing.T, d *DB, second error) (queries *atomic.Int64, release func()) {
	queries = new(atomic.Int64)
	held, released := make(chan struct{}), make(chan struct{})
	d.hook = &hook{before: func(*tx) error { return nil }, after: func(_ *tx, err error) error {
		switch queries.Add(1) {
		case 1:
			close(held)
			<-released
		case 2:
			return cmp.Or(err, second)
		}
		return err
	}}
	var first sync.WaitGroup
	first.Go(func() { must(d.Plan(t.Context(), streamOnly(0))) })
	<-held
	return queries, func() { close(released); first.Wait() }
}

func awaitJoined(d *DB, names int) {
	joined := func() bool {
		d.lookups.mu.Lock()
		defer d.lookups.mu.Unlock()
		return d.lookups.open != nil && len(d.lookups.open.names) == names
	}
	for !joined() {
		time.Sleep(time.Millisecond)
	}
}

func TestConcurrentLookupsShareALaterQuery(t *testing.T) {
	t.Parallel()
	const streams = 8
	dsn := pgserver.NewDatabase(t)
	d, other := openWith(t, Options{DSN: dsn}), openWith(t, Options{DSN: dsn})
	prepareChain(t, d)
	must(d.AbsorbSlot(t.Context(), slotOf(testChain, 1, streams)))
	d.lookups.maxWait, d.lookups.limit, d.lookups.limitSet = time.Hour, 1, time.Now().Add(time.Hour)

	t.Run("each gets its own stream, after a delete", func(t *testing.T) {
		queries, release := holdLookup(t, d, nil)
		must(other.DeleteStream(t.Context(), streamOnly(0).Stream))
		var readers sync.WaitGroup
		for n := range streams {
			readers.Go(func() {
				p, err := d.Plan(t.Context(), streamOnly(n))
				if err != nil || p.Stream.Last.Seq != segment.Seq(n+1) || p.Stream.Deleted != (n == 0) {
					t.Errorf("stream %d is %+v: %v", n, p.Stream, err)
				}
			})
		}
		readers.Go(func() {
			if _, err := d.Plan(t.Context(), streamOnly(streams)); !errors.Is(err, catalog.ErrNotFound) {
				t.Errorf("a missing stream: %v", err)
			}
		})
		awaitJoined(d, streams+1)
		release()
		readers.Wait()
		wantSame(t, "queries", queries.Load(), 2)
	})

	t.Run("a cancelled sender fails nobody else", func(t *testing.T) {
		_, release := holdLookup(t, d, nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var readers sync.WaitGroup
		var cancelled, err error
		readers.Go(func() { _, cancelled = d.Plan(ctx, streamOnly(1)) })
		awaitJoined(d, 1)
		readers.Go(func() { _, err = d.Plan(t.Context(), streamOnly(2)) })
		awaitJoined(d, 2)
		cancel()
		release()
		readers.Wait()
		if !errors.Is(cancelled, context.Canceled) || err != nil {
			t.Errorf("the sender got %v, and the other %v", cancelled, err)
		}
	})

	t.Run("a bound lookup is checked alone", func(t *testing.T) {
		_, release := holdLookup(t, d, nil)
		defer release()
		if _, err := d.Plan(catalog.Within(t.Context(), "ended"), streamOnly(1)); !errors.Is(err, catalog.ErrSessionEnded) {
			t.Error(err)
		}
	})

	t.Run("streams are looked up alone if one needs a missing standby", func(t *testing.T) {
		d.goneFor = 0
		queries, release := holdLookup(t, d, errNoStandby)
		var readers sync.WaitGroup
		errs := make([]error, 2)
		for n := range errs {
			readers.Go(func() { _, errs[n] = d.Plan(t.Context(), streamOnly(n)) })
		}
		awaitJoined(d, len(errs))
		release()
		readers.Wait()
		wantSame(t, "errors", errors.Join(errs...), nil)
		wantSame(t, "queries", queries.Load(), 4)
	})

	t.Run("a query that hangs blocks no later one", func(t *testing.T) {
		d.lookups.maxWait = maxShareWait
		_, release := holdLookup(t, d, nil)
		defer release()
		wantSame(t, "the last seq", must(d.Plan(t.Context(), streamOnly(1))).Stream.Last.Seq, 2)
	})
}
