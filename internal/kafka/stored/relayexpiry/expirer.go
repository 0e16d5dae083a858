package relayexpiry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// minPause separates listings. An object is then listed about six times, which costs under 1% of
// its upload when pages are full.
const minPause = time.Minute

// Deps are what an Expirer needs from the auditor.
type Deps struct {
	Catalog catalog.Catalog
	Classes objstore.Classes
	Clock   func() time.Time // monotonic
	// StoreTime returns a recent timestamp of the first standard bucket. It may cost a write.
	StoreTime func(context.Context) (time.Time, error)
	// Delete deletes keys from one bucket. It returns how many are gone, also with an error.
	Delete func(ctx context.Context, class segment.Class, store *objstore.Store, keys []string) (int, error)
}

// Expirer deletes expired relay objects. It is not safe for concurrent use.
type Expirer struct {
	deps    Deps
	buckets []*bucket
	next    time.Time  // by Deps.Clock
	slots   segment.ID // the sum of all chains' ends at the previous check
}

// New returns an Expirer that is due.
func New(d Deps) *Expirer {
	e := &Expirer{deps: d}
	target, _ := relayobject.Store(d.Classes) // without a standard class, only the sweep causes listings
	for _, class := range slices.Sorted(maps.Keys(d.Classes)) {
		for _, store := range d.Classes[class] {
			e.buckets = append(e.buckets, &bucket{deps: d, class: segment.Class(class), store: store, isTarget: store == target})
		}
	}
	return e
}

// Due reports whether it is time for RunOnce.
func (e *Expirer) Due() bool { return !e.deps.Clock().Before(e.next) }

// ScheduleAll makes a listing of every bucket due. A former primary, or a copy of one, can hold relay objects too.
func (e *Expirer) ScheduleAll() {
	e.next = time.Time{}
	for _, b := range e.buckets {
		b.pending = true
	}
}

// RunOnce lists the buckets that may hold relay objects, and deletes the expired ones.
func (e *Expirer) RunOnce(ctx context.Context) (deleted int, err error) {
	pause := relayobject.Life
	active, err := e.mayHaveRelayed(ctx)
	for _, b := range e.buckets {
		if active && b.isTarget {
			b.pending = true
		}
		if !b.pending {
			b.clock = storeClock{} // so that drift does not add up
			continue
		}
		r := b.expire(ctx)
		b.pending = r.kept > 0 || r.err != nil
		deleted += r.deleted
		pause = min(pause, r.nextExpiry)
		err = errors.Join(err, r.err)
	}
	if err != nil {
		pause = minPause
	}
	e.next = e.deps.Clock().Add(max(pause, minPause))
	return deleted, err
}

// mayHaveRelayed reports whether writers with a zone were active since the previous call.
// One zone is enough, because a writer that owns no shard announces nothing but can still relay.
func (e *Expirer) mayHaveRelayed(ctx context.Context) (bool, error) {
	if zoned, err := e.hasZone(ctx); err != nil || !zoned {
		return false, err
	}
	rows, err := e.deps.Catalog.Chains(ctx)
	if err != nil {
		return false, fmt.Errorf("list the shards: %w", err)
	}
	previous := e.slots
	e.slots = 0
	for i := range rows {
		e.slots += rows[i].AbsorbedEnd
	}
	return e.slots != previous, nil
}

func (e *Expirer) hasZone(ctx context.Context) (bool, error) {
	announced, err := topic.ReadAnnouncements(ctx, e.deps.Catalog)
	if err != nil {
		return false, fmt.Errorf("read the writers' zones: %w", err)
	}
	for _, leader := range announced {
		if leader.Zone != "" {
			return true, nil
		}
	}
	return false, nil
}
