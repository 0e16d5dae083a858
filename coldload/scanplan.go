package coldload

import (
	"container/heap"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// refStretch gathers refs that hold rows from next up to border. The catalog pages
// them by their last row, but a merge needs them by their first. So a pass reads those
// that end first, some Config.ScanRefs, and then those that lie across the end of the
// last of them: together that is all there is up to there, and no pass goes on to the tip. It
// keeps those that begin first, and the stretch ends before the first that was not kept.
// Refs that begin at or below next are always kept: at most one for each stream.
func (sc *scan) refStretch(ctx context.Context, border segment.Seq) (stretch, error) {
	st := stretch{end: border}
	kept := byFirst{}
	more, at, err := sc.ending(ctx, &st, &kept)
	if err == nil && more {
		err = sc.across(ctx, at, &st, &kept)
	}
	if err != nil {
		return st, fmt.Errorf("scan chain %s: %w", sc.chain, err)
	}
	st.split(kept)
	return st, nil
}

// ending keeps the refs that end first. more: the pass stopped at a row behind which
// others end.
func (sc *scan) ending(ctx context.Context, st *stretch, kept *byFirst) (more bool, at segment.Seq, err error) {
	for from := sc.next; ; {
		page, err := sc.reader.catalog.ChainRefs(ctx, sc.chain, from, sc.reader.cfg.PlanRefs)
		if err != nil {
			return false, 0, err
		}
		sc.keep(st, kept, page)
		if len(page) < sc.reader.cfg.PlanRefs {
			return false, 0, nil
		}
		at = page[len(page)-1].Last
		if at >= st.end || len(*kept) >= sc.maxRefs() {
			st.end = min(st.end, at)
			return true, at, nil
		}
		from = at + 1 // no two refs of a chain end at one row
	}
}

// across keeps the refs that begin within the stretch and end after the row at.
func (sc *scan) across(ctx context.Context, at segment.Seq, st *stretch, kept *byFirst) error {
	var after *catalog.Ref
	for end := st.end; ; {
		page, more, err := sc.reader.catalog.RefsAcross(ctx, sc.chain, end, after, sc.reader.bulkPage())
		if err != nil || len(page) == 0 {
			return err
		}
		after = new(page[len(page)-1])
		sc.keep(st, kept, slices.DeleteFunc(page, func(r catalog.Ref) bool { return r.Last <= at }))
		if !more {
			return nil
		}
	}
}

// keep takes what begins within the stretch, and shortens it where that is too much.
func (sc *scan) keep(st *stretch, kept *byFirst, page []catalog.Ref) {
	for i := range page {
		if page[i].First > st.end || sc.only != nil && !sc.only.Has(page[i].Stream) {
			continue
		}
		if sc.spans != nil && page[i].Kind == catalog.RefLost {
			sc.spans.Lost(spanOf(&page[i]))
			continue
		}
		heap.Push(kept, page[i])
		if len(*kept) > sc.maxRefs() && (*kept)[0].First > sc.next {
			st.end = (*kept)[0].First - 1
			heap.Pop(kept)
		}
	}
}

// byFirst is a heap with the ref that begins last on top.
type byFirst []catalog.Ref

func (h byFirst) Len() int           { return len(h) }
func (h byFirst) Less(i, j int) bool { return h[i].First > h[j].First }
func (h byFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *byFirst) Push(x any)        { *h = append(*h, x.(catalog.Ref)) } //nolint:forcetypeassert // our own Push
func (h *byFirst) Pop() any {
	old := *h
	r := old[len(old)-1]
	*h = old[:len(old)-1]
	return r
}
