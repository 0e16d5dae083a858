package exportsource

import (
	"context"
	"maps"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// startCursor moves a new cursor past the rows that the export never needs, so that their removal is no loss.
func (r *run) startCursor(ctx context.Context) error {
	r.recordListing()
	if r.query.Since.IsZero() {
		return nil
	}
	for _, c := range r.chains {
		if err := c.eachRef(ctx, c.skipIfOld); err != nil {
			return err
		}
	}
	return nil
}

// skipIfOld passes a ref from before Since, if its link shows that no needed row precedes it.
func (c *chainRead) skipIfOld(ref *catalog.Ref) {
	if ref.MaxTime < c.minTime && ref.PrevLast.Less(c.pos(c.from(ref.Stream))) {
		c.at.position(ref.Stream).advance(min(ref.Last+1, c.end), c.maxTime)
	}
}

// eachRef visits the live refs of the selected streams in order. A concurrent compaction can hide or repeat rows.
func (c *chainRead) eachRef(ctx context.Context, f func(*catalog.Ref)) error {
	for from := c.start(); from < c.end; {
		refs, err := c.catalog.ChainRefs(ctx, c.row.Chain, from, catalog.MaxPage)
		if err != nil || len(refs) == 0 {
			return err
		}
		for i := range refs {
			if ref := &refs[i]; c.Has(ref.Stream) && !ref.Dead(c.liveFrom(ref.Stream)) {
				f(ref)
			}
		}
		from = refs[len(refs)-1].Last + 1
	}
	return nil
}

// dropOtherParts narrows a cursor that came from Split.Start.
func (r *run) dropOtherParts() {
	maps.DeleteFunc(r.cursor.Known, func(name string, _ segment.Pos) bool { return !r.selects(name) })
	for _, c := range r.cursor.Chains {
		maps.DeleteFunc(c.Streams, func(name string, _ *position) bool { return !r.selects(name) })
	}
}
