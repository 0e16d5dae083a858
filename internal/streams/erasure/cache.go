package erasure

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const (
	// Lease is how long a query of the head answers for later reads.
	Lease = time.Second
	// Wait is how long an erasure waits after its commit. It covers Lease, the Kafka listener's read
	// lease of another second, and clocks that run at different rates.
	Wait = 2100 * time.Millisecond
	// refreshAfter lets one caller renew the view before the others would have to wait for it.
	refreshAfter = Lease * 3 / 4
)

// Stamp identifies a version of the head's record, and is zero without one. A failover of the
// catalog can repeat a version, but not its time.
type Stamp struct{ Version, Updated int64 }

// Cache shares the mask among the reads of a process. It queries the catalog only while it is used,
// and is safe for concurrent use.
type Cache struct {
	state catalog.StateStore // nil for None
	turn  turn               // held while the head is queried
	view  atomic.Pointer[view]
}

// view is the result of one query of the head.
type view struct {
	sentAt time.Time
	stamp  Stamp
	chains *sync.Map // segment.Chain to *chainMask; views with the same stamp share it

	hasDropped bool // the mask lacks old entries
}

// age uses whichever clock has advanced more, because a suspended machine stops the monotonic one.
func (v *view) age(now time.Time) time.Duration {
	return max(now.Sub(v.sentAt), now.Round(0).Sub(v.sentAt.Round(0)))
}

type chainMask struct {
	turn   turn // held while the pages are loaded
	loaded atomic.Bool
	mask   *Mask // valid once loaded is set
}

// NewCache returns a cache of a catalog's mask.
func NewCache(state catalog.StateStore) *Cache {
	c := &Cache{state: state, turn: make(turn, 1)}
	c.view.Store(&view{})
	return c
}

// None returns a cache that hides nothing and makes no query, for a reader of the stored bytes.
func None() *Cache { return NewCache(nil) }

// Current returns the stamp of a query that was sent at most Lease before the call.
func (c *Cache) Current(ctx context.Context) (Stamp, error) {
	v, err := c.current(ctx)
	if err != nil {
		return Stamp{}, err
	}
	return v.stamp, nil
}

// Cached returns the latest stamp without a query. Take it before the read that it describes.
func (c *Cache) Cached() Stamp { return c.view.Load().stamp }

// Mask returns the erased rows of a chain, at least as of Current.
func (c *Cache) Mask(ctx context.Context, chain segment.Chain) (*Mask, error) {
	v, err := c.current(ctx)
	if err != nil {
		return nil, err
	}
	if v.stamp == (Stamp{}) {
		return nil, nil
	}
	entry, ok := v.chains.Load(chain)
	if !ok {
		entry, _ = v.chains.LoadOrStore(chain, &chainMask{turn: make(turn, 1)})
	}
	return entry.(*chainMask).load(ctx, c.state, chain)
}

// Of is Mask for one stream.
func (c *Cache) Of(ctx context.Context, chain segment.Chain, stream string) (Seqs, error) {
	mask, err := c.Mask(ctx, chain)
	return mask.Of(stream), err
}

// OfRef returns the erased rows of a ref's stream and chain, including those outside the ref.
func (c *Cache) OfRef(ctx context.Context, ref *catalog.Ref) (Seqs, error) {
	return c.Of(ctx, segment.Chain{Epoch: ref.Epoch, Shard: ref.Shard}, ref.Stream)
}

// CountOf returns how many of a stream's rows were erased in some epochs, including those that are deleted since.
func (c *Cache) CountOf(ctx context.Context, epochs []catalog.Topology, stream string) (rows uint64, _ error) {
	for i := range epochs {
		top := &epochs[i]
		erased, err := c.Of(ctx, segment.Chain{Epoch: top.Epoch, Shard: segment.ShardOf(stream, top.Shards)}, stream)
		if err != nil {
			return 0, err
		}
		rows += erased.Count()
	}
	return rows, nil
}

func (m *chainMask) load(ctx context.Context, state catalog.StateStore, chain segment.Chain) (*Mask, error) {
	if m.loaded.Load() {
		return m.mask, nil
	}
	if err := m.turn.take(ctx); err != nil {
		return nil, err
	}
	defer m.turn.release()
	if m.loaded.Load() {
		return m.mask, nil
	}
	entries, err := Entries(ctx, state, chain)
	if err != nil {
		return nil, err
	}
	m.mask = MaskOf(entries)
	m.loaded.Store(true)
	return m.mask, nil
}

func (c *Cache) current(ctx context.Context) (*view, error) {
	v := c.view.Load()
	if c.state == nil {
		return v, nil
	}
	called := time.Now()
	age := v.age(called)
	if age < refreshAfter {
		return v, nil
	}
	if !c.turn.tryTake() {
		if age <= Lease {
			return v, nil
		}
		if err := c.turn.take(ctx); err != nil {
			return nil, err
		}
	}
	defer c.turn.release()
	if latest := c.view.Load(); latest != v && latest.age(called) <= Lease {
		return latest, nil
	}
	return c.refresh(ctx)
}

// refresh queries the head. The caller has the turn.
func (c *Cache) refresh(ctx context.Context) (*view, error) {
	v := &view{sentAt: time.Now()}
	record, err := c.state.GetState(ctx, HeadKey)
	switch {
	case errors.Is(err, catalog.ErrNotFound):
	case err != nil:
		return nil, fmt.Errorf("check for erased rows: %w", err)
	default:
		var head Head
		if err := statetable.Decode(record, &head); err != nil {
			return nil, err
		}
		v.hasDropped = !head.Dropped.IsZero()
		v.stamp, v.chains = Stamp{record.Version, record.Updated.UnixNano()}, new(sync.Map)
	}
	if previous := c.view.Load(); previous.stamp == v.stamp {
		v.chains = previous.chains
	}
	c.view.Store(v)
	return v, nil
}

// turn is a lock whose waiters can be cancelled, and resume in the simulator's order.
type turn chan struct{}

func (t turn) tryTake() bool {
	select {
	case t <- struct{}{}:
		return true
	default:
		return false
	}
}

func (t turn) take(ctx context.Context) error {
	if t.tryTake() {
		return nil
	}
	select {
	case t <- struct{}{}:
		wakeup.Yield(ctx)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t turn) release() { <-t }
