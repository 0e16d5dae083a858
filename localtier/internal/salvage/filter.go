package salvage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// deleteFilter finds the quarantined rows that were deleted after they were written.
type deleteFilter struct {
	cat   catalog.Catalog
	chain segment.Chain
	// fork is where the log continued without the directory's rows. They were all acknowledged
	// before the row that now has this position.
	fork segment.Pos
	// earliest is before fork if lost slots hide where the next owner began.
	earliest segment.Pos
	sent     map[string]bool // streams
	kept     map[string]bool // streams with a live row so far, at which a trim by time stops
	passed   map[string]bool // partitions that were trimmed past the fork by offset

	recovered recoveredRows
	mask      *erasure.Mask // of the chain, if it was rebuilt
	searches  *erasure.Searches
}

func newDeleteFilter(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, chain segment.Chain, left []Segment) (*deleteFilter, error) {
	firstLeft := left[0].Base
	f := &deleteFilter{cat: cat, fork: segment.Pos{Epoch: chain.Epoch, Seq: firstLeft}, sent: map[string]bool{}, kept: map[string]bool{}}
	f.passed = map[string]bool{}
	f.chain, f.earliest = chain, f.fork
	searches, err := erasure.LoadSearches(ctx, cat)
	if err != nil {
		return nil, err
	}
	f.searches = searches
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
	if f.mask, err = erasure.NewCache(cat).Mask(ctx, chain); err != nil {
		return nil, err
	}
	if f.recovered, err = findRecovered(ctx, cat, chain, left); err != nil {
		return nil, err
	}
	// The rows of a slot that a rebuild could not read are still part of the chain's history, unless a later term wrote it.
	lost, err := LostSlots(ctx, cat, row)
	hole := slices.IndexFunc(lost, func(r catalog.SlotRow) bool { return firstLeft < r.Next })
	if err != nil || hole < 0 {
		return f, err
	}
	terms, err := cat.Terms(ctx, chain)
	if err != nil {
		return nil, err
	}
	term := left[len(left)-1].Term
	f.fork.Seq = max(firstLeft, stranded.SeqAfterTerm(terms, term))
	// The fork is certain if the term has a later slot, or the next term's fence exists.
	i := slices.IndexFunc(terms, func(t catalog.TermRow) bool { return t.Term == term+1 && t.First != 0 })
	certain := slices.ContainsFunc(terms, func(t catalog.TermRow) bool { return t.Term == term && t.Last > lost[hole].ID })
	if !certain && i >= 0 {
		certain, err = isFence(ctx, cat, classes, chain, terms[i].First)
	}
	if certain {
		f.earliest = f.fork
	}
	return f, err
}

// isFence reads a slot's footer, because the catalog cannot tell a fence from another slot without rows.
func isFence(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, chain segment.Chain, id segment.ID) (bool, error) {
	epochs, err := cat.Topologies(ctx)
	top := catalog.EpochIn(epochs, chain.Epoch)
	if top == nil {
		return false, err
	}
	set, err := classes.Set(string(top.Class))
	if err != nil {
		return false, err
	}
	slot, err := absorb.Read(ctx, absorb.Bucket{Set: set, Class: top.Class}, chain, id)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, absorb.ErrStructural) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return slot.Footer.Slot.Fence, nil
}

func (f *deleteFilter) noteSent(stream string) {
	if f != nil {
		f.sent[stream], f.kept[stream] = true, true
	}
}

// check returns the frame's stream, and how many of the frame's first rows are deleted.
func (f *deleteFilter) check(ctx context.Context, frame *leftFrame) (_ catalog.Stream, deleted int, _ error) {
	s, all, err := deletedSince(ctx, f.cat, frame.Stream, f.fork, frame.of.Term)
	if err != nil {
		return s, 0, err
	}
	if all || f.earliest.Less(s.LiveFrom) || f.passed[frame.Stream] {
		return s, len(frame.Rows), nil
	}
	if s.LiveFrom.Epoch == f.fork.Epoch && s.LiveFrom.Seq > frame.First {
		deleted = int(min(s.LiveFrom.Seq, frame.Last()+1) - frame.First)
	}
	deleted, err = f.applyCutoffs(ctx, frame, deleted)
	return s, deleted, err
}

// applyCutoffs extends a frame's deleted rows by the recorded trims by offset and by time.
func (f *deleteFilter) applyCutoffs(ctx context.Context, frame *leftFrame, deleted int) (int, error) {
	if f.kept[frame.Stream] && !mayHaveOffsets(frame.Stream) {
		return deleted, nil
	}
	before, err := stranded.TrimmedBefore(ctx, f.cat, frame.Stream, f.fork, frame.of.Term)
	if err != nil {
		return 0, err
	}
	for ; deleted < len(frame.Rows) && precedesOffset(frame.Rows[deleted], before.Offset); deleted++ {
		// A trim past the fork deletes all rows after it, because a retry can have stored them at lower offsets.
		if afterFork := frame.First+segment.Seq(deleted) >= f.fork.Seq; afterFork {
			f.passed[frame.Stream] = true
			return len(frame.Rows), nil
		}
	}
	if f.kept[frame.Stream] {
		return deleted, nil
	}
	for _, row := range frame.Rows[deleted:] {
		if !expiredByTime(frame.Stream, row, before.Time) {
			f.kept[frame.Stream] = true
			break
		}
		deleted++
	}
	return deleted, nil
}

// uncertain returns the skipped streams for which no delete or trim is recorded by name or prefix.
func (f *deleteFilter) uncertain(ctx context.Context, skipped skippedRows, left []Segment) (streams []string, _ error) {
	for _, stream := range slices.Sorted(maps.Keys(skipped)) {
		s, d, err := RecordedDeletes(ctx, f.cat, stream)
		if err != nil {
			return nil, err
		}
		all := f.fork.Less(s.LiveFrom) || d.Covers(f.fork, left[len(left)-1].Term)
		last := segment.Pos{Epoch: f.fork.Epoch, Seq: skipped[stream].Last}
		if all || last.Less(s.LiveFrom) {
			continue
		}
		// What remains is a trim by time, a trim within lost slots, or the horizon.
		bound, possible, err := deletedSince(ctx, f.cat, stream, f.fork, left[0].Term)
		if err != nil {
			return nil, err
		}
		if possible || f.earliest.Less(bound.LiveFrom) || last.Less(bound.LiveFrom) {
			streams = append(streams, stream)
		}
	}
	return streams, nil
}

// RecordedDeletes returns a stream, with the LiveFrom it had if it was forgotten, and its deletes.
func RecordedDeletes(ctx context.Context, cat catalog.Catalog, stream string) (catalog.Stream, stranded.Deleted, error) {
	s, err := cat.Stream(ctx, stream)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return s, stranded.Deleted{}, fmt.Errorf("check whether the stream was deleted: %w", err)
	}
	d, err := stranded.DeletionOf(ctx, cat, stream)
	if s.LiveFrom.Less(d.End) {
		s.LiveFrom = d.End
	}
	return s, d, err
}

// deletedSince reports whether a delete or trim covers all of a term's rows that were stranded from fork on.
func deletedSince(ctx context.Context, cat catalog.Catalog, stream string, fork segment.Pos, term segment.Term) (catalog.Stream, bool, error) {
	s, d, err := RecordedDeletes(ctx, cat, stream)
	if all := fork.Less(s.LiveFrom) || d.Covers(fork, term); err != nil || all {
		return s, all, err
	}
	// What follows matters only for a disk that was not known to be outstanding.
	horizon, err := forgotten.Of(ctx, cat, stream)
	if err != nil {
		return s, false, err
	}
	unnamed, end := horizon.Unnamed(stream)
	possible := unnamed.Merge(d.Possible).Covers(fork, term)
	possiblyTrimmed := s.LiveFrom.Less(end)
	if !possible && !possiblyTrimmed {
		return s, false, nil
	}
	if live, err := hasRowBefore(ctx, cat, stream, fork); err != nil || live {
		return s, false, err
	}
	if possiblyTrimmed {
		s.LiveFrom = end
	}
	return s, possible || fork.Less(s.LiveFrom), nil
}

// hasRowBefore reports whether a live row before the fork shows that a stream was not deleted since.
func hasRowBefore(ctx context.Context, cat catalog.Catalog, stream string, fork segment.Pos) (bool, error) {
	plan, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return false, fmt.Errorf("read the start of the stream: %w", err)
	}
	return len(plan.Refs) > 0 && plan.Refs[0].FirstPos().Less(fork), nil
}

// warn adds any warning to result, before the first rows that a stream gets.
func (f *deleteFilter) warn(ctx context.Context, stream string, s *catalog.Stream, result *Result) error {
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

// withoutErased removes the rows of a frame that were erased from the log. Only a row before the
// fork can have been: it was published, and its slot was lost later. Later positions belong to other rows.
func (f *deleteFilter) withoutErased(frame *leftFrame, rows []segment.Row) []segment.Row {
	erased := f.mask.Of(frame.Stream)
	if !erased.Overlaps(frame.First, min(frame.Last(), f.fork.Seq-1)) {
		return rows
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row segment.Row) bool { return row.Seq < f.fork.Seq && erased.Has(row.Seq) })
}
