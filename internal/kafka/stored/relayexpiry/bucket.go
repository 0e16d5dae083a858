package relayexpiry

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// pageSize is the most objects that S3 lists or deletes in one request.
const pageSize = 1000

type bucket struct {
	deps     Deps
	class    segment.Class
	store    *objstore.Store
	isTarget bool // writers upload relay objects here
	pending  bool // it may hold relay objects
	clock    storeClock
}

// result is the outcome of one listing.
type result struct {
	deleted, kept int
	nextExpiry    time.Duration // until the oldest kept object expires
	err           error         // the first one
}

// expire deletes as it lists, so that a backlog of any size takes one page of memory.
func (b *bucket) expire(ctx context.Context) result {
	r := result{nextExpiry: relayobject.Life}
	catalogNow, err := b.deps.Catalog.Now(ctx)
	if err != nil {
		return result{err: fmt.Errorf("read the database's clock: %w", err)}
	}
	storeTime := sync.OnceValues(func() (time.Time, error) { return b.deps.StoreTime(ctx) })
	for page, err := range b.pages(ctx) {
		if err != nil {
			r.err = cmp.Or(r.err, err)
			break
		}
		r.err = cmp.Or(r.err, b.updateClock(page, catalogNow, storeTime))
		expired := r.selectExpired(page, b.clock.now(catalogNow))
		if len(expired) == 0 {
			continue
		}
		deleted, err := b.deps.Delete(ctx, b.class, b.store, expired)
		r.deleted += deleted
		r.err = cmp.Or(r.err, err)
		if err != nil && deleted == 0 {
			break // listing a backlog that cannot be deleted would cost more every minute
		}
	}
	return r
}

// updateClock learns the store's time from a page. While writers relay, that is accurate enough.
// After they stop it needs storeTime, or auditor --once would never delete the newest objects.
func (b *bucket) updateClock(page []objstore.Info, catalogNow time.Time, storeTime func() (time.Time, error)) error {
	listed := b.deps.Clock()
	for _, o := range page {
		b.clock.observe(o.Modified, listed)
	}
	now := b.clock.now(catalogNow)
	inDoubt := func(o objstore.Info) bool { return lifeLeft(o, catalogNow) <= 0 && lifeLeft(o, now) > minPause }
	if !slices.ContainsFunc(page, inDoubt) {
		return nil
	}
	timestamp, err := storeTime()
	if err != nil {
		return fmt.Errorf("read the store's clock: %w", err)
	}
	b.clock.observe(timestamp, b.deps.Clock())
	return nil
}

func lifeLeft(o objstore.Info, now time.Time) time.Duration {
	return o.Modified.Add(relayobject.Life).Sub(now)
}

// selectExpired returns the keys to delete, and counts the others as kept.
func (r *result) selectExpired(page []objstore.Info, now time.Time) (keys []string) {
	for _, o := range page {
		left := lifeLeft(o, now)
		if left <= 0 {
			keys = append(keys, o.Key)
			continue
		}
		r.kept++
		r.nextExpiry = min(r.nextExpiry, left)
	}
	return keys
}

// pages lists the relay objects. It omits other keys under their prefix, which are not ours to delete.
func (b *bucket) pages(ctx context.Context) iter.Seq2[[]objstore.Info, error] {
	return func(yield func([]objstore.Info, error) bool) {
		var page []objstore.Info
		for o, err := range b.store.List(ctx, relayobject.Prefix, "") {
			if err != nil {
				yield(nil, fmt.Errorf("list the relay objects in %s: %w", b.store.Name(), err))
				return
			}
			if relayobject.IsKey(o.Key) {
				page = append(page, o)
			}
			if len(page) < pageSize {
				continue
			}
			if !yield(page, nil) {
				return
			}
			page = nil
		}
		yield(page, nil)
	}
}
