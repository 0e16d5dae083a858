package coldload

import (
	"context"
	"fmt"
	"slices"
	"sort"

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
	var kept []catalog.Ref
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
func (sc *scan) ending(ctx context.Context, st *stretch, kept *[]catalog.Ref) (more bool, at segment.Seq, err error) {
	for from, limit := sc.next, sc.reader.cfg.PlanRefs; ; limit = sc.nextPageRefs(limit) {
		page, err := sc.reader.catalog.ChainRefs(ctx, sc.chain, from, limit)
		if err != nil {
			return false, 0, err
		}
		sc.keep(st, kept, page)
		if len(page) < limit {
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
func (sc *scan) across(ctx context.Context, at segment.Seq, st *stretch, kept *[]catalog.Ref) error {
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
func (sc *scan) keep(st *stretch, kept *[]catalog.Ref, page []catalog.Ref) {
	for i := range page {
		if page[i].First > st.end || sc.only != nil && !sc.only.Has(page[i].Stream) {
			continue
		}
		if sc.spans != nil && page[i].Kind == catalog.RefLost {
			st.reported = append(st.reported, spanOf(&page[i]))
			continue
		}
		if len(*kept) == cap(*kept) { // append would grow a long list in small steps
			*kept = slices.Grow(*kept, max(len(page)-i, min(len(*kept), sc.maxRefs()+len(page)-len(*kept))))
		}
		*kept = append(*kept, page[i])
	}
	refs := *kept
	n := sc.maxRefs()
	if len(refs) <= n {
		return
	}
	sortByFirstRow(refs)
	for n < len(refs) && refs[n].First <= sc.next {
		n++
	}
	if n < len(refs) {
		st.end, *kept = min(st.end, refs[n].First-1), refs[:n]
	}
}

// sortByFirstRow compares refs in place, because they are large.
func sortByFirstRow(refs []catalog.Ref) {
	sort.Slice(refs, func(i, j int) bool { return refs[i].First < refs[j].First })
}
