package localtier

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// Term returns the term in which this writer holds a shard, or 0 if it does not hold it.
func (w *Writer) Term(shard segment.Shard) segment.Term {
	if s := w.shard(shard); s != nil {
		return s.term
	}
	return 0
}

// shard returns nil if the writer does not hold the shard.
func (w *Writer) shard(n segment.Shard) *shardLog {
	if w.auto == nil {
		return w.shards[n]
	}
	w.shardsMu.RLock()
	defer w.shardsMu.RUnlock()
	return w.shards[n]
}

// awaitShard returns a shard once it is known to have every acknowledged row, or nil if the writer does not hold it.
func (w *Writer) awaitShard(ctx context.Context, n segment.Shard) (*shardLog, error) {
	s, err := w.awaitHandover(ctx, n)
	if s == nil {
		return nil, err
	}
	if err := s.ownSlot.await(ctx); err != nil {
		return nil, err
	}
	return w.auto.confirm(ctx, s)
}

// awaitShardToAppend is awaitShard for an append, which may get a shard that another writer has taken over.
// The mirror's gate or the fence then keeps it from being acknowledged. A final refusal needs confirmOwner.
func (w *Writer) awaitShardToAppend(ctx context.Context, n segment.Shard, ack Ack) (*shardLog, error) {
	s, err := w.awaitHandover(ctx, n)
	if s == nil {
		return nil, err
	}
	if ack.needsOnlyDisk() || !s.storer.allowed.Load() {
		return w.auto.confirm(ctx, s)
	}
	return w.auto.confirmUnlessOutage(ctx, s)
}

// awaitHandover is shard, but first waits for the outcome of a handover in progress.
func (w *Writer) awaitHandover(ctx context.Context, n segment.Shard) (*shardLog, error) {
	for {
		s := w.shard(n)
		ended := s.handover()
		if ended == nil {
			return s, nil
		}
		select {
		case <-ended:
			wakeup.Yield(ctx)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// handover returns a channel that is closed when the shard's handover ends, or nil.
func (s *shardLog) handover() <-chan struct{} {
	if s != nil && s.auto != nil {
		if ended := s.auto.paused.Load(); ended != nil {
			return *ended
		}
	}
	return nil
}

// held lists the writer's shards by number.
func (w *Writer) held() []*shardLog {
	w.shardsMu.RLock()
	defer w.shardsMu.RUnlock()
	return slices.SortedFunc(maps.Values(w.shards), func(a, b *shardLog) int { return cmp.Compare(a.chain.Shard, b.chain.Shard) })
}

func (w *Writer) addShard(s *shardLog) {
	w.shardsMu.Lock()
	defer w.shardsMu.Unlock()
	w.shards[s.chain.Shard] = s
}

func (w *Writer) removeShard(s *shardLog) {
	s.limits.spares.remove(s)
	w.shardsMu.Lock()
	defer w.shardsMu.Unlock()
	delete(w.shards, s.chain.Shard)
}
