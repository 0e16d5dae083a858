package localtier

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/storage/producerwindow"
	"github.com/strandline/strandline/internal/storage/slotread"
	"github.com/strandline/strandline/segment"
)

// inheritedWindow is the state of a shard when it began to serve.
type inheritedWindow struct {
	recent   producerwindow.Recent
	end      segment.Seq
	absorbed segment.ID
}

// beginWindow runs before the shard serves, and does no I/O. If the recent tables may have evicted
// producers, it leaves the restore to windowLoop, and only unknown producers wait for that.
func (s *shardLog) beginWindow() {
	w, limit := &s.producers, s.limits.windows.Recent
	w.started = time.Now()
	if s.unchecked {
		w.started = w.started.Add(-localPatience)
	}
	remembered := s.carried.producerCount()
	for _, epoch := range s.ancestors {
		_, most := epoch.sizes()
		remembered += most
	}
	if remembered >= limit {
		w.inherited = &inheritedWindow{end: s.wal.State().Next, absorbed: s.chainRow().AbsorbedEnd}
		w.inherited.recent, _ = s.carried.recent(w.inherited.end)
		w.restoring.Store(true)
	} else {
		w.Restore(producerwindow.Restored{Table: &producerwindow.Table{}, Ancestors: s.smallAncestors()}, nil)
	}
	s.carried.evictInto(w.Window, limit)
}

// smallAncestors returns the windows of earlier epochs whose recent tables have evicted nothing.
func (s *shardLog) smallAncestors() (out []producerwindow.Epoch) {
	for _, epoch := range s.ancestors {
		chains := map[segment.Shard]*producerwindow.Ancestor{}
		for shard, c := range epoch.chains {
			chains[shard] = &producerwindow.Ancestor{Chain: c.chain, Term: c.term, Table: c.compacted()}
		}
		out = append(out, producerwindow.Epoch{Shards: epoch.shards, Chains: chains})
	}
	return out
}

// restoreWindow returns once it has succeeded, or the shard has stopped.
func (s *shardLog) restoreWindow(ctx context.Context) {
	w, cfg := &s.producers, s.cfg
	cfg.MaxBackoff = cfg.outageBackoff
	for tries := 0; !s.isStopped(); tries++ {
		restored, err := s.readWindow(ctx)
		if !s.windowFailed(ctx, err) {
			w.Restore(restored, w.inherited.recent.Producers)
			w.inherited, w.saves.state = nil, w.State()
			w.restoring.Store(false)
			return
		}
		if !pause(ctx, backoff(cfg, tries, err)) {
			return
		}
	}
}

func (s *shardLog) readWindow(ctx context.Context) (r producerwindow.Restored, _ error) {
	w := &s.producers
	if allowed, err := s.hasCheckpoints(ctx); err != nil || !allowed {
		r.Table, r.Incomplete = &producerwindow.Table{}, true
		r.Table.CutBefore(w.inherited.end)
		return r, err
	}
	// After a restart, the last appends are read from their slots too.
	for s.chainRow().NextSeq < w.inherited.end {
		if err := s.stoppedBy(); err != nil {
			return r, err
		}
		if !pause(ctx, retryFlush) {
			return r, context.Cause(ctx)
		}
	}
	row := s.chainRow()
	own, err := s.storedWindow(ctx, s.bucket, slotread.WindowRequest{
		Row: row, Recent: w.inherited.recent, End: w.inherited.end, Backlog: int(row.AbsorbedEnd - w.inherited.absorbed),
	})
	if err != nil {
		return r, err
	}
	r.Table, r.Incomplete, w.saves.covered = own.Table, own.Incomplete, own.Checkpoint.Next
	if !own.Table.NeedsAncestors() {
		return r, nil
	}
	err = s.eachAncestorEpoch(ctx, func() bool { return needsEarlier(r.Ancestors) }, func(b absorb.Bucket, epoch ancestorEpoch) error {
		return s.inheritEpoch(ctx, b, epoch, &r)
	})
	if err == nil && len(r.Ancestors) > 0 {
		r.Open, err = s.partitions.OpenTransactions(ctx)
	}
	return r, err
}

// storedWindow limits how many shards hold checkpoints and slots in memory at once.
func (s *shardLog) storedWindow(ctx context.Context, b absorb.Bucket, q slotread.WindowRequest) (slotread.StoredWindow, error) {
	select {
	case s.limits.windowReads <- struct{}{}:
		defer func() { <-s.limits.windowReads }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return slotread.StoredWindow{}, context.Cause(ctx)
	}
	q.Limits = s.limits.windows.Limits
	return slotread.Window(ctx, s.catalog, b, q)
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

func (s *shardLog) inheritEpoch(ctx context.Context, b absorb.Bucket, epoch ancestorEpoch, r *producerwindow.Restored) error {
	chains := map[segment.Shard]*producerwindow.Ancestor{}
	for _, shard := range slices.Sorted(maps.Keys(epoch.chains)) {
		c := epoch.chains[shard]
		stored, err := s.closedWindow(ctx, b, c)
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
func (s *shardLog) closedWindow(ctx context.Context, b absorb.Bucket, c *closedProducers) (*slotread.StoredWindow, error) {
	if !slices.Contains(s.producers.held, c) {
		s.producers.held = append(s.producers.held, c)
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
	row, err := s.catalog.Chain(ctx, c.chain)
	if err != nil {
		return nil, err
	}
	stored, err := s.storedWindow(ctx, b, slotread.WindowRequest{Row: row, Recent: producerwindow.RecentOf(c.table), End: row.NextSeq})
	if err != nil {
		return nil, err
	}
	c.window.Store(&stored)
	return &stored, nil
}

func (s *shardLog) releaseAncestors() {
	for _, c := range s.producers.held {
		if c.windowUsers.Add(-1) == 0 {
			c.window.Store(nil)
		}
	}
	s.producers.held = nil
}
