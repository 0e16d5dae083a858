package erasure

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// endPage is how many refs one query of a stream's end returns. The first usually decides.
const endPage = 16

// StreamEnd decides the conditions of appends, trims and deletes that do not name a stream's last row.
// A client cannot read erased rows, so they do not count against it.
type StreamEnd struct {
	Catalog catalog.Catalog
	Classes objstore.Classes
	Masks   *Cache
	Stream  string
	// Last is the stream's last row, which must be published.
	Last segment.Pos
}

// OnlyErasedAfter reports whether a position is that of a row of the stream, and all later rows are erased.
// For the zero position, it reports whether all live rows are erased.
func (e StreamEnd) OnlyErasedAfter(ctx context.Context, at segment.Pos) (bool, error) {
	v, err := e.Masks.current(ctx)
	if err != nil {
		return false, err
	}
	if v.stamp == (Stamp{}) || !at.Less(e.Last) {
		return false, nil
	}
	w := endWalk{StreamEnd: e, at: at, reached: at, hasDropped: v.hasDropped}
	for from := at; ; from = w.reached.Next() {
		plan, err := e.Catalog.Plan(ctx, catalog.PlanRequest{Stream: e.Stream, From: from, To: e.Last, Limit: endPage})
		if err != nil {
			return false, fmt.Errorf("read the end of stream %q: %w", e.Stream, err)
		}
		for i := range plan.Refs {
			passed, err := w.pass(ctx, &plan, &plan.Refs[i])
			if err != nil {
				return false, fmt.Errorf("look for erased rows at the end of stream %q: %w", e.Stream, err)
			}
			if !passed {
				return false, nil
			}
		}
		if !plan.More {
			return !w.reached.Less(e.Last), nil
		}
	}
}

// endWalk is one call of OnlyErasedAfter.
type endWalk struct {
	StreamEnd
	at         segment.Pos
	reached    segment.Pos // the rows after at are erased up to here
	hasDropped bool        // a gap can be an erased row that the mask lacks
}

// pass advances over a ref, unless it has a row that fails the condition.
func (w *endWalk) pass(ctx context.Context, plan *catalog.Plan, ref *catalog.Ref) (bool, error) {
	first := ref.First
	switch live := plan.LiveIn(ref.Epoch); {
	case ref.Kind == catalog.RefLost:
		return ref.LastPos() == w.at, nil
	case w.at == segment.Pos{}:
		if live.Epoch == ref.Epoch {
			first = max(first, live.Seq)
		}
	case !w.at.Less(ref.FirstPos()):
		first = w.at.Seq
	case ref.PrevLast != w.reached: // rows in between were trimmed, or the position is not a row's
		return false, nil
	}
	w.reached = ref.LastPos()
	if w.reached == w.at {
		return true, nil
	}
	erased, err := w.Masks.OfRef(ctx, ref)
	if err != nil {
		return false, err
	}
	mayBeUnlisted := w.hasDropped && ref.Codec.HasGaps()
	if !erased.Has(ref.Last) && !mayBeUnlisted {
		return false, nil
	}
	inside := !w.at.Less(ref.FirstPos())
	wholeRef := erased.CountIn(ref.First, ref.Last) == ref.Rows
	if wholeRef {
		return !inside || erased.Has(w.at.Seq), nil
	}
	return w.readRows(ctx, ref, first, erased)
}

// readRows is for a ref that is erased in part. Only its object shows which seqs belong to other streams.
func (w *endWalk) readRows(ctx context.Context, ref *catalog.Ref, first segment.Seq, erased Seqs) (bool, error) {
	found := w.at.Less(ref.FirstPos()) || erased.Has(w.at.Seq)
	followed := false
	err := slotread.EachRow(ctx, w.Classes, ref, first, ref.Last, func(row segment.Row) bool {
		if w.at == (segment.Pos{Epoch: ref.Epoch, Seq: row.Seq}) {
			found = true
			return true
		}
		followed = !erased.Has(row.Seq)
		return !followed
	})
	if err != nil {
		return false, err
	}
	return found && !followed, nil
}
