package localtier

import (
	"context"
	"errors"

	"github.com/strandline/strandline/segment"
)

// These methods of shardLog exist only for the packages in localtier/internal, whose Shard interfaces
// document them.

func (s *shardLog) SealedBytes() int64 { return s.progress.sealedBytes.Load() }

func (s *shardLog) QueueChanged() <-chan struct{} {
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.unstored()) == 0 {
		return nil
	}
	return p.changed
}

func (s *shardLog) StoredSlots() int {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	return int(s.progress.stored - s.progress.absorbed)
}

func (s *shardLog) Ending() bool { return s.progress.refusal() != nil }

func (s *shardLog) RereadChain(ctx context.Context) (fatal bool, _ error) {
	err := s.lookAgain(ctx)
	return isFatal(err), err
}

func (s *shardLog) SegmentOf(row segment.Seq) segment.ID {
	return s.durability.segmentOf(row, row)
}

func (s *shardLog) WaitShared(ctx context.Context, id segment.ID) error {
	return s.durability.waitShared(ctx, id)
}

func (s *shardLog) WaitStored(ctx context.Context, id segment.ID) error {
	return s.durability.waitStored(ctx, id)
}

func (s *shardLog) DurableSpan() (first, next segment.Seq) {
	s.index.settle()
	return s.index.span()
}

func (s *shardLog) Queued(stream string) <-chan struct{} { return s.index.pending.find(stream) }

func (s *shardLog) PinAbsorbed(ctx context.Context) (context.Context, error) {
	return s.rollback.pinAbsorbed(ctx)
}

func (s *shardLog) ReadRows(ctx context.Context, stream string, from, to segment.Seq, visit func(segment.Row)) (local bool, _ error) {
	err := s.read(ctx, stream, from, to, func(_ string, row segment.Row) bool {
		visit(row)
		return true
	})
	if _, gone := errors.AsType[*NotLocalError](err); gone {
		return false, nil
	}
	return true, err
}

func (s *shardLog) ReadFrames(ctx context.Context, stream string, from, to segment.Seq, visit func(*segment.Frame) bool) (segment.Seq, error) {
	r := s.reader(stream, from, to)
	r.yieldFrame = visit
	err := s.readWith(ctx, r, nil)
	if gone, ok := errors.AsType[*NotLocalError](err); ok {
		return gone.First, err
	}
	return 0, err
}
