package serial

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// RaiseWatermark expires a chain's rows through a sequence number, and arms their reclaim.
func (c *Catalog) RaiseWatermark(ctx context.Context, w catalog.Watermark) (catalog.ChainRow, error) {
	return write(ctx, c, "RaiseWatermark", func(t tx) (catalog.ChainRow, error) {
		row, err := t.Chain(w.Chain)
		if err != nil {
			return row, err
		}
		last, err := t.slot(w.Chain, w.Segment)
		if err != nil {
			return row, err
		}
		row, raised, err := t.guards.WatermarkRow(row, &w, last, t.Now())
		if err != nil {
			return row, err
		}
		if !raised {
			return row, nil
		}
		if err := t.DeleteSlotsBefore(w.Chain, catalog.ForgottenSlots(&row)); err != nil {
			return row, err
		}
		if err := t.arm(catalog.DutyReclaim, catalog.ChainID(w.Chain), "", 0); err != nil {
			return row, err
		}
		return row, t.PutChain(&row)
	})
}

type refPage struct {
	refs []catalog.Ref
	more bool
}

// DeadRefs returns the first page of the refs whose rows have all expired. The caller retires
// them, so the next call returns the next page.
func (c *Catalog) DeadRefs(ctx context.Context, chain segment.Chain, limit int) (refs []catalog.Ref, more bool, err error) {
	size := catalog.PageSize(limit)
	refs, err = read(ctx, c, "DeadRefs", func(t tx) ([]catalog.Ref, error) {
		row, err := t.chainForDelete("DeadRefs", chain)
		if err != nil {
			return nil, err
		}
		return t.ChainRefs(chain, 0, row.WatermarkSeq, size+1)
	})
	if err != nil {
		return nil, false, err
	}
	return refs[:min(len(refs), size)], len(refs) > size, nil
}

// StraddlingRefs returns a page of the settled refs that have rows on both sides of the watermark.
func (c *Catalog) StraddlingRefs(ctx context.Context, chain segment.Chain, after *catalog.Ref, limit int) (refs []catalog.Ref, more bool, err error) {
	page, err := read(ctx, c, "StraddlingRefs", func(t tx) (refPage, error) {
		row, err := t.chainForDelete("StraddlingRefs", chain)
		if err != nil {
			return refPage{}, err
		}
		if row.WatermarkSeq == 0 {
			return refPage{}, nil
		}
		return t.pageAcross(column.Cut{Chain: chain, At: row.WatermarkSeq, Settled: true}, after, limit)
	})
	return page.refs, page.more, err
}

// RefsAcross returns a page of the refs that have rows both up to and after a sequence number.
func (c *Catalog) RefsAcross(ctx context.Context, chain segment.Chain, at segment.Seq, after *catalog.Ref, limit int) (refs []catalog.Ref, more bool, err error) {
	page, err := read(ctx, c, "RefsAcross", func(t tx) (refPage, error) {
		return t.pageAcross(column.Cut{Chain: chain, At: at}, after, limit)
	})
	return page.refs, page.more, err
}

func (t tx) pageAcross(cut column.Cut, after *catalog.Ref, limit int) (refPage, error) {
	refs, more, err := t.RefsAcross(cut, after, catalog.PageSize(limit))
	return refPage{refs, more}, err
}
