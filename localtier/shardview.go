package localtier

import (
	"context"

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
	return v.s.segmentOf(segment.Producer{First: row, Last: row})
}

func (v shardView) WaitShared(ctx context.Context, id segment.ID) error {
	return v.s.waitShared(ctx, id)
}
