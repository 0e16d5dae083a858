package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// A read fails at the ranges that a rebuild marked as lost. Where the rebuild could not tell which
// rows or streams to mark, every read that may lack rows fails here, until an operator accepts the loss.

// unmarkedLosses returns the findings in the epochs of a range that have rows without a mark.
func (e *epoch) unmarkedLosses(ctx context.Context, from, to segment.Pos) ([]lostrows.Finding, error) {
	if max(from.Epoch, 1) >= e.number {
		return nil, nil // a rebuild opens a new epoch
	}
	found, err := e.allUnmarkedLosses(ctx)
	return slices.DeleteFunc(found, func(f lostrows.Finding) bool {
		return f.Epoch < from.Epoch || to.Epoch != 0 && to.Epoch < f.Epoch
	}), err
}

// allUnmarkedLosses stops asking once there is none, because a rebuild stops every process of the old catalog.
func (b *Broker) allUnmarkedLosses(ctx context.Context) ([]lostrows.Finding, error) {
	if b.noUnmarkedLoss.Load() {
		return nil, nil
	}
	found, err := lostrows.Unaccepted(ctx, b.catalog)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(f lostrows.Finding) bool { return !f.HasUnmarkedRows() })
	if len(found) == 0 {
		b.noUnmarkedLoss.Store(true)
	}
	return found, nil
}

// spansUnattributed reports whether a range includes missing rows of unknown streams.
func spansUnattributed(f *lostrows.Finding, from, to segment.Pos) bool {
	first, last := segment.Pos{Epoch: f.Epoch, Seq: f.Unattributed.First}, segment.Pos{Epoch: f.Epoch, Seq: f.Unattributed.Last}
	endsEarlier := to != segment.Pos{} && to.Less(first)
	return first.Seq != 0 && !last.Less(from) && !endsEarlier
}

// checkStreamLosses returns coldload.ErrLost if a range of a stream may lack rows without a mark.
func (e *epoch) checkStreamLosses(ctx context.Context, stream string, from, to segment.Pos) error {
	found, err := e.unmarkedLosses(ctx, from, to)
	if err != nil {
		return err
	}
	found = slices.DeleteFunc(found, func(f lostrows.Finding) bool { return f.Shard != segment.ShardOf(stream, f.Shards) })
	if len(found) == 0 {
		return nil
	}
	p, err := e.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	for i := range found {
		f := &found[i]
		if f.Epoch < p.Stream.LiveFrom.Epoch {
			continue // any such rows are deleted
		}
		// The rebuild has marked the streams that it found, or ruled them out.
		wasFound := len(p.Refs) > 0 && p.Refs[0].Epoch <= f.Epoch || p.Stream.LiveFrom.Epoch == f.Epoch
		if f.IsUnlocated() || !wasFound && spansUnattributed(f, from, to) {
			return unacceptedLoss(fmt.Sprintf("stream %q", stream), f)
		}
	}
	return nil
}

// checkShardLosses is checkStreamLosses for a chain, which has a mark for the rows of unknown streams.
func (e *epoch) checkShardLosses(ctx context.Context, c segment.Chain) error {
	if c.Epoch >= e.number && e.role != RoleCommand { // a command's session can be in an earlier epoch
		return nil
	}
	found, err := e.allUnmarkedLosses(ctx)
	for i := range found {
		if f := &found[i]; f.Chain() == c && f.IsUnlocated() {
			return unacceptedLoss("the shard", f)
		}
	}
	return err
}

// checkPrefixLosses is checkStreamLosses for a read of streams that are selected by name, in the
// wanted chains.
func (e *epoch) checkPrefixLosses(ctx context.Context, from, to segment.Pos, wanted func(segment.Chain) bool) error {
	found, err := e.unmarkedLosses(ctx, from, to)
	for i := range found {
		if f := &found[i]; wanted(f.Chain()) && (f.IsUnlocated() || spansUnattributed(f, from, to)) {
			return unacceptedLoss("a selected stream", f)
		}
	}
	return err
}

// CheckChainLosses is checkPrefixLosses for one chain from a seq on. It also applies if the catalog
// lists no rows to read there, because a lost stream is not listed.
func (s *Session) CheckChainLosses(ctx context.Context, c segment.Chain, from segment.Seq) error {
	return s.checkPrefixLosses(ctx, segment.Pos{Epoch: c.Epoch, Seq: from}, segment.Pos{}, func(lossy segment.Chain) bool { return lossy == c })
}

// CheckVerified returns coldload.ErrLost if a partition's rows from a position on may have a gap that
// a rebuild could not locate. Offsets skip the other losses.
func (v *StreamView) CheckVerified(ctx context.Context, from segment.Pos) error {
	found, err := v.epoch.unmarkedLosses(ctx, from, segment.Pos{})
	for i := range found {
		if f := &found[i]; f.IsUnlocated() && f.Shard == segment.ShardOf(v.stream, f.Shards) {
			return unacceptedLoss(fmt.Sprintf("stream %q", v.stream), f)
		}
	}
	return err
}

func unacceptedLoss(subject string, f *lostrows.Finding) error {
	return fmt.Errorf("%w: %s may lack rows since a rebuild (%s); restore them and rebuild again, or run strandline accept-loss --rebuild", coldload.ErrLost, subject, f)
}
