package producers

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// publishedPoll is how often a restore checks whether the last run's rows are published.
const publishedPoll = 50 * time.Millisecond

// inheritedWindow is the state of a shard when it began to serve.
type inheritedWindow struct {
	recent   producerwindow.Recent
	end      segment.Seq
	absorbed segment.ID
}

// Begin runs before the shard serves, and does no I/O. If the recent tables may have evicted
// producers, it leaves the restore to Run, and only unknown producers wait for that.
func (w *Window) Begin() {
	limit := w.budget.Recent
	remembered := w.recent.Len()
	for _, epoch := range w.ancestors {
		_, most := epoch.sizes()
		remembered += most
	}
	if remembered >= limit {
		w.inherited = &inheritedWindow{end: w.WAL().State().Next, absorbed: w.shard.ChainRow().AbsorbedEnd}
		w.inherited.recent, _ = w.recent.Durable()
		w.restoring.Store(true)
	} else {
		w.evicted.Restore(producerwindow.Restored{Table: &producerwindow.Table{}, Ancestors: w.smallAncestors()}, nil)
	}
	w.recent.EvictInto(w.evicted, limit)
}

// smallAncestors returns the windows of earlier epochs whose recent tables have evicted nothing.
func (w *Window) smallAncestors() (out []producerwindow.Epoch) {
	for _, epoch := range w.ancestors {
		chains := map[segment.Shard]*producerwindow.Ancestor{}
		for shard, c := range epoch.chains {
			chains[shard] = &producerwindow.Ancestor{Chain: c.chain, Term: c.term, Table: c.compacted()}
		}
		out = append(out, producerwindow.Epoch{Shards: epoch.shards, Chains: chains})
	}
	return out
}

// restore returns once it has succeeded, or the shard has stopped.
func (w *Window) restore(ctx context.Context) {
	for tries := 0; w.shard.StoppedBy() == nil; tries++ {
		restored, err := w.read(ctx)
		if !w.failed(ctx, err) {
			w.evicted.Restore(restored, w.inherited.recent.Producers)
			w.inherited, w.saves.state = nil, w.evicted.State()
			w.restoring.Store(false)
			return
		}
		if !w.opts.Backoff(ctx, tries, err) {
			return
		}
	}
}

func (w *Window) read(ctx context.Context) (r producerwindow.Restored, _ error) {
	// After a restart, the last appends are read from their slots too.
	for w.shard.ChainRow().NextSeq < w.inherited.end {
		if err := w.shard.StoppedBy(); err != nil {
			return r, err
		}
		if wakeup.Sleep(ctx, publishedPoll) != nil {
			return r, context.Cause(ctx)
		}
	}
	row := w.shard.ChainRow()
	own, err := w.storedWindow(ctx, w.Bucket, slotread.WindowRequest{
		Row: row, Recent: w.inherited.recent, End: w.inherited.end, Backlog: int(row.AbsorbedEnd - w.inherited.absorbed),
	})
	if err != nil {
		return r, err
	}
	r.Table, r.Incomplete, w.saves.covered = own.Table, own.Incomplete, own.Checkpoint.Next
	if !own.Table.NeedsAncestors() {
		return r, nil
	}
	err = w.eachAncestorEpoch(ctx, func() bool { return needsEarlier(r.Ancestors) }, func(b absorb.Bucket, epoch ancestorEpoch) error {
		return w.inheritEpoch(ctx, b, epoch, &r)
	})
	if err == nil && len(r.Ancestors) > 0 {
		r.Open, err = w.opts.OpenTransactions(ctx)
	}
	return r, err
}

// storedWindow limits how many shards hold checkpoints and slots in memory at once.
func (w *Window) storedWindow(ctx context.Context, b absorb.Bucket, q slotread.WindowRequest) (slotread.StoredWindow, error) {
	select {
	case w.opts.Shared.reads <- struct{}{}:
		defer func() { <-w.opts.Shared.reads }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return slotread.StoredWindow{}, context.Cause(ctx)
	}
	q.Limits = w.budget.Limits
	return slotread.Window(ctx, w.Catalog, b, q)
}

func needsEarlier(epochs []producerwindow.Epoch) bool {
	if len(epochs) == 0 {
		return true
	}
	for _, c := range epochs[len(epochs)-1].Chains {
		if c.Table.NeedsAncestors() {
			return true
		}
	}
	return false
}

func (w *Window) inheritEpoch(ctx context.Context, b absorb.Bucket, epoch ancestorEpoch, r *producerwindow.Restored) error {
	chains := map[segment.Shard]*producerwindow.Ancestor{}
	for _, shard := range slices.Sorted(maps.Keys(epoch.chains)) {
		c := epoch.chains[shard]
		stored, err := w.closedWindow(ctx, b, c)
		if err != nil {
			return err
		}
		chains[shard] = &producerwindow.Ancestor{Chain: c.chain, Term: c.term, Table: stored.Table}
		r.Incomplete = r.Incomplete || stored.Incomplete
	}
	r.Ancestors = append(r.Ancestors, producerwindow.Epoch{Shards: epoch.shards, Chains: chains})
	return nil
}

// closedWindow returns the window of a closed chain, which the writer's shards share until releaseAncestors.
func (w *Window) closedWindow(ctx context.Context, b absorb.Bucket, c *closedProducers) (*slotread.StoredWindow, error) {
	if !slices.Contains(w.held, c) {
		w.held = append(w.held, c)
		c.windowUsers.Add(1)
	}
	select {
	case c.loadingWindow <- struct{}{}:
		defer func() { <-c.loadingWindow }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if stored := c.window.Load(); stored != nil {
		return stored, nil
	}
	row, err := w.Catalog.Chain(ctx, c.chain)
	if err != nil {
		return nil, err
	}
	stored, err := w.storedWindow(ctx, b, slotread.WindowRequest{Row: row, Recent: producerwindow.RecentOf(c.table), End: row.NextSeq})
	if err != nil {
		return nil, err
	}
	c.window.Store(&stored)
	return &stored, nil
}

func (w *Window) releaseAncestors() {
	for _, c := range w.held {
		if c.windowUsers.Add(-1) == 0 {
			c.window.Store(nil)
		}
	}
	w.held = nil
}
