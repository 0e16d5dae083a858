package localtier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/forgotten"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/segment"
)

// salvageFilter finds the quarantined rows that were deleted after they were written. It compares
// positions and terms, never clocks.
type salvageFilter struct {
	cat catalog.Catalog
	// fork is where the log continued without the directory's rows. They were all acknowledged
	// before the row that now has this position.
	fork segment.Pos
	sent map[string]bool // streams
}

func newSalvageFilter(ctx context.Context, cat catalog.Catalog, chain segment.Chain, firstLeft segment.Seq) (*salvageFilter, error) {
	f := &salvageFilter{cat: cat, fork: segment.Pos{Epoch: chain.Epoch, Seq: firstLeft}, sent: map[string]bool{}}
	row, err := cat.Chain(ctx, chain)
	if errors.Is(err, catalog.ErrNotFound) {
		return f, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read chain %s: %w", chain, err)
	}
	if !row.Rebuilt() {
		return f, nil
	}
	// The rows of a slot that a rebuild could not read are still part of the chain's history.
	lost, err := (&shardLog{chain: chain, catalog: cat}).lostSlotRows(ctx, row)
	for i := range lost {
		if lost[i].First <= firstLeft && firstLeft < lost[i].Next {
			f.fork.Seq = row.NextSeq
		}
	}
	return f, err
}

func (f *salvageFilter) noteSent(stream string) {
	if f != nil {
		f.sent[stream] = true
	}
}

// check returns the frame's stream, and how many of the frame's first rows are deleted.
func (f *salvageFilter) check(ctx context.Context, frame *leftFrame) (_ catalog.Stream, deleted int, _ error) {
	s, all, err := deletedSince(ctx, f.cat, frame.Stream, f.fork, frame.of.Term)
	if err != nil {
		return s, 0, err
	}
	if all {
		return s, len(frame.Rows), nil
	}
	if s.LiveFrom.Epoch == f.fork.Epoch && s.LiveFrom.Seq > frame.First {
		deleted = int(min(s.LiveFrom.Seq, frame.Last()+1) - frame.First)
	}
	return s, deleted, nil
}

// uncertain returns the skipped streams for which no delete or trim is recorded by name.
func (f *salvageFilter) uncertain(ctx context.Context, skipped skippedRows, term segment.Term) (streams []string, _ error) {
	for _, stream := range slices.Sorted(maps.Keys(skipped)) {
		s, all, err := deletedByName(ctx, f.cat, stream, f.fork, term)
		if err != nil {
			return nil, err
		}
		if last := (segment.Pos{Epoch: f.fork.Epoch, Seq: skipped[stream].Last}); !all && !last.Less(s.LiveFrom) {
			streams = append(streams, stream)
		}
	}
	return streams, nil
}

type streamLookup interface {
	Stream(ctx context.Context, name string) (catalog.Stream, error)
}

// deletedByName is deletedSince without the horizon of forgotten streams.
func deletedByName(ctx context.Context, cat streamLookup, stream string, fork segment.Pos, term segment.Term) (catalog.Stream, bool, error) {
	s, err := cat.Stream(ctx, stream)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return s, false, fmt.Errorf("check whether the stream was deleted: %w", err)
	}
	deletion, err := stranded.DeletionOf(ctx, statetable.Of(cat), stream)
	if err != nil {
		return s, false, fmt.Errorf("check whether the stream was deleted: %w", err)
	}
	return s, fork.Less(s.LiveFrom) || deletion.Covers(fork, term), nil
}

// deletedSince reports whether a delete or trim covers all of a stream's rows that a term left at a fork.
func deletedSince(ctx context.Context, cat streamLookup, stream string, fork segment.Pos, term segment.Term) (catalog.Stream, bool, error) {
	s, all, err := deletedByName(ctx, cat, stream, fork, term)
	if err != nil || all {
		return s, all, err
	}
	horizon, err := horizonAt(ctx, cat, stream, fork)
	if end := horizon.End(stream); s.LiveFrom.Less(end) {
		s.LiveFrom = end
	}
	return s, fork.Less(s.LiveFrom) || horizon.Covers(stream, fork, term), err
}

// horizonAt returns the horizon of forgotten streams, unless a live row before the fork shows that
// this stream was not forgotten since.
func horizonAt(ctx context.Context, cat streamLookup, stream string, fork segment.Pos) (forgotten.Horizon, error) {
	horizon, err := forgotten.Of(ctx, statetable.Of(cat), stream)
	if err != nil || len(horizon) == 0 {
		return nil, err
	}
	plans, err := catalogWith[planner](ctx, cat, "Plan")
	if err != nil {
		return nil, err
	}
	plan, err := plans.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, fmt.Errorf("read the start of the stream: %w", err)
	}
	if len(plan.Refs) > 0 && plan.Refs[0].FirstPos().Less(fork) {
		return nil, nil
	}
	return horizon, nil
}

// warn adds any warning to result, before the first rows that a stream gets.
func (f *salvageFilter) warn(ctx context.Context, stream string, s *catalog.Stream, result *SalvageResult) error {
	if f.sent[stream] {
		return nil
	}
	f.noteSent(stream)
	if s.Deleted {
		result.Undeleted = append(result.Undeleted, s.Name)
	}
	if s.Last.Less(f.fork) {
		return nil
	}
	plan, err := f.cat.Plan(ctx, catalog.PlanRequest{Stream: s.Name, Limit: 1})
	if err != nil {
		return fmt.Errorf("read the start of the stream: %w", err)
	}
	if len(plan.Refs) > 0 && !plan.Refs[0].FirstPos().Less(f.fork) {
		result.Recreated = append(result.Recreated, s.Name)
	}
	return nil
}
