package node

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
)

const (
	// probeSteps multiplies the usual allowance for a slow bucket, because a probe makes all checks of a start.
	probeSteps = 16
	// concurrentLookups bounds the requests that anyMissing has in flight.
	concurrentLookups = 64
)

// measuredDelays returns the delays of the catalog and of the slowest first bucket of a class.
func (n *Node) measuredDelays() (d latency.Delays) {
	for _, set := range n.Classes {
		if len(set) > 0 {
			d.Bucket = max(d.Bucket, set.First().Delay())
		}
	}
	d.Catalog = n.Direct.Server().Delay()
	return d
}

// withGrowingLimit ends a context with errAway. It calls limit again whenever the time is up,
// because the step's own responses are the first that show a delay.
func withGrowingLimit(ctx context.Context, limit func() time.Duration) (context.Context, context.CancelFunc) {
	began := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	var timing sync.WaitGroup
	timing.Go(func() {
		defer cancel(errAway)
		for left := limit(); left > 0; left = limit() - time.Since(began) {
			if wakeup.Sleep(ctx, left) != nil {
				return
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		timing.Wait()
	}
}

// storeForChecks returns a store whose responses extend the probe's time limit, as the catalog's do.
func (a *away) storeForChecks(cat catalog.Catalog, d objstore.Driver) (*objstore.Store, error) {
	store, err := objstore.New(d, objstore.Config{Attempts: 1})
	if err == nil {
		a.checked.Store(&Node{Direct: cat, Classes: objstore.Classes{"": {store}}})
	}
	return store, err
}

// extend adds the delays that the probe in flight has measured to its time limit.
func (a *away) extend(limit time.Duration) time.Duration {
	n := a.checked.Load()
	if n == nil {
		return limit
	}
	d := n.measuredDelays()
	return d.ForCatalog(limit) + probeSteps*d.ForBucket(0)
}

// anyMissing returns one of the keys that the store lacks, or "". A failed lookup does not hide a missing key.
func anyMissing(ctx context.Context, store *objstore.Store, keys []string) (string, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	errs := make([]error, len(keys))
	var lookups errgroup.Group
	lookups.SetLimit(concurrentLookups)
	for i, key := range keys {
		if errs[i] = ctx.Err(); errs[i] != nil {
			break
		}
		lookups.Go(func() error {
			if _, errs[i] = store.Head(ctx, key); errors.Is(errs[i], objstore.ErrNotFound) {
				stop()
			}
			return nil
		})
	}
	_ = lookups.Wait() // the errors are in errs
	for i, err := range errs {
		if errors.Is(err, objstore.ErrNotFound) {
			return keys[i], nil
		}
	}
	return "", cmp.Or(errs...)
}
