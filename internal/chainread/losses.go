package chainread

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

// CheckLosses returns coldload.ErrLost if the rows of a query may have such a gap. For a prefix, that also
// applies if the catalog lists no rows to read, because a lost stream is not listed.
func (v *View) CheckLosses(ctx context.Context, q *Query) error {
	switch {
	case q.Stream != "":
		return v.checkStreamLosses(ctx, q.Stream, q.From, q.To)
	case q.Prefix != nil:
		return v.CheckPrefixLosses(ctx, q.From, q.To, func(lossy segment.Chain) bool { return lossy == q.Chain })
	}
	return v.checkShardLosses(ctx, q.Chain)
}

// CheckPartitionLosses returns coldload.ErrLost if a partition's rows from a position on may have a gap that
// a rebuild could not locate. Offsets skip the other losses.
func (v *View) CheckPartitionLosses(ctx context.Context, stream string, from segment.Pos) error {
	found, err := v.unmarkedLosses(ctx, from, segment.Pos{})
	for i := range found {
		if f := &found[i]; f.IsUnlocated() && f.Shard == segment.ShardOf(stream, f.Shards) {
			return unacceptedLoss(fmt.Sprintf("stream %q", stream), f)
		}
	}
	return err
}

// unmarkedLosses returns the findings in the epochs of a range that have rows without a mark.
func (v *View) unmarkedLosses(ctx context.Context, from, to segment.Pos) ([]lostrows.Finding, error) {
	if max(from.Epoch, 1) >= v.Epoch {
		return nil, nil // a rebuild opens a new epoch
	}
	found, err := v.allUnmarkedLosses(ctx)
	return slices.DeleteFunc(found, func(f lostrows.Finding) bool {
		return f.Epoch < from.Epoch || to.Epoch != 0 && to.Epoch < f.Epoch
	}), err
}

// allUnmarkedLosses stops asking once there is none, because a rebuild stops every process of the old catalog.
func (r *Reader) allUnmarkedLosses(ctx context.Context) ([]lostrows.Finding, error) {
	if r.noUnmarkedLoss.Load() {
		return nil, nil
	}
	found, err := lostrows.Unaccepted(ctx, r.Catalog)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(f lostrows.Finding) bool { return !f.HasUnmarkedRows() })
	if len(found) == 0 {
		r.noUnmarkedLoss.Store(true)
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
func (v *View) checkStreamLosses(ctx context.Context, stream string, from, to segment.Pos) error {
	found, err := v.unmarkedLosses(ctx, from, to)
	if err != nil {
		return err
	}
	found = slices.DeleteFunc(found, func(f lostrows.Finding) bool { return f.Shard != segment.ShardOf(stream, f.Shards) })
	if len(found) == 0 {
		return nil
	}
	p, err := v.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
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
func (v *View) checkShardLosses(ctx context.Context, c segment.Chain) error {
	if c.Epoch >= v.Epoch && !v.MayLag {
		return nil
	}
	found, err := v.allUnmarkedLosses(ctx)
	for i := range found {
		if f := &found[i]; f.Chain() == c && f.IsUnlocated() {
			return unacceptedLoss("the shard", f)
		}
	}
	return err
}

// CheckPrefixLosses is checkStreamLosses for a read of streams that are selected by name, in the
// wanted chains.
func (v *View) CheckPrefixLosses(ctx context.Context, from, to segment.Pos, wanted func(segment.Chain) bool) error {
	found, err := v.unmarkedLosses(ctx, from, to)
	for i := range found {
		if f := &found[i]; wanted(f.Chain()) && (f.IsUnlocated() || spansUnattributed(f, from, to)) {
			return unacceptedLoss("a selected stream", f)
		}
	}
	return err
}

func unacceptedLoss(subject string, f *lostrows.Finding) error {
	return fmt.Errorf("%w: %s may lack rows since a rebuild (%s); restore them and rebuild again, or run strandline accept-loss --rebuild", coldload.ErrLost, subject, f)
}
