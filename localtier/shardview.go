package localtier

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// shardView implements the Shard interfaces of the packages in localtier/internal, which document its methods.
type shardView struct{ s *shardLog }

func (v shardView) ChainRow() catalog.ChainRow          { return v.s.chainRow() }
func (v shardView) SealedBytes() int64                  { return v.s.progress.sealedBytes.Load() }
func (v shardView) Refusal() error                      { return v.s.refusal() }
func (v shardView) StoppedBy() error                    { return v.s.stoppedBy() }
func (v shardView) LowOnDisk() bool                     { return v.s.pressed() }
func (v shardView) NoteFailure(doing string, err error) { v.s.note(doing, err) }

func (v shardView) Roll(ctx context.Context, id segment.ID) (bool, error) { return v.s.roll(ctx, id) }

func (v shardView) QueueChanged() <-chan struct{} {
	p := &v.s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sealed) == 0 {
		return nil
	}
	return p.changed
}

func (v shardView) Ending() bool { return v.s.progress.refusal() != nil }

func (v shardView) Stop(ctx context.Context, why error) { v.s.stopAndTell(ctx, why) }

func (v shardView) RereadChain(ctx context.Context) (fatal bool, _ error) {
	err := v.s.lookAgain(ctx)
	return isFatal(err), err
}

func (v shardView) SegmentOf(row segment.Seq) segment.ID {
	return v.s.durability.segmentOf(row, row)
}

func (v shardView) WaitShared(ctx context.Context, id segment.ID) error {
	return v.s.durability.waitShared(ctx, id)
}

func (v shardView) LocalSpan() (first, next segment.Seq) {
	v.s.index.settle()
	return v.s.index.span()
}

func (v shardView) LastLocal(ctx context.Context, stream string, from segment.Seq) (segment.Seq, segment.ID, error) {
	return v.s.lastLocal(ctx, stream, from)
}

func (v shardView) Queued(stream string) <-chan struct{} { return v.s.index.pending.find(stream) }

func (v shardView) PinAbsorbed(ctx context.Context) (context.Context, error) {
	return v.s.rollback.pinAbsorbed(ctx)
}

func (v shardView) ReadRows(ctx context.Context, stream string, from, to segment.Seq, visit func(segment.Row)) (local bool, _ error) {
	err := v.s.read(ctx, stream, from, to, func(_ string, row segment.Row) bool {
		visit(row)
		return true
	})
	if _, gone := errors.AsType[*NotLocalError](err); gone {
		return false, nil
	}
	return true, err
}

func (v shardView) ReadFrames(ctx context.Context, stream string, from, to segment.Seq, visit func(*segment.Frame) bool) (segment.Seq, error) {
	r := v.s.reader(stream, from, to)
	r.yieldFrame = visit
	err := v.s.readWith(ctx, r, nil)
	if gone, ok := errors.AsType[*NotLocalError](err); ok {
		return gone.First, err
	}
	return 0, err
}
