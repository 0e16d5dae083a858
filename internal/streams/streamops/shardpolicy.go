package streamops

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// noRule is the age that PrefixRules.Match returns for a stream without a rule.
const noRule = 0

// applyShardPolicy applies the epoch's retention to the streams that have no rule. A watermark
// deletes rows of every stream, so it waits for the longest rule (RetentionInput.MinAge). This
// plans the watermark without that wait, and trims those streams to it.
func (e *expiry) applyShardPolicy(ctx context.Context, row *catalog.ChainRow, order *catalog.EpochOrder) error {
	epoch := catalog.EpochIn(e.epochs, row.Epoch)
	if _, everyStreamHasRule := e.rules[""]; everyStreamHasRule || epoch == nil || epoch.Retention.Keeps() {
		return nil
	}
	p := e.progress[row.Chain]
	in := catalog.RetentionInput{Row: p.withPolicyWatermark(*row), Policy: epoch.Retention, Now: e.now}
	if in.Row.WatermarkSeq+1 >= row.NextSeq {
		return nil
	}
	var err error
	if in.Slots, err = catalog.RetentionSlots(ctx, e.cat, &in.Row); err != nil {
		return err
	}
	if in.NewerRows, in.NewerBytes, err = order.Newer(ctx, &in.Row); err != nil {
		return err
	}
	w, ok := catalog.PlanRetention(in)
	if !ok {
		return nil
	}
	if _, blocked, err := order.Blocker(ctx, row.Chain); err != nil || blocked {
		return err
	}
	err = e.scanRefs(ctx, row, windowOf(in.Row.WatermarkSeq+1, noRule, frontier{Below: w.Seq + 1}))
	if errors.Is(err, catalog.ErrConflict) {
		return nil // a consumer was created since the plan; the next run counts it
	}
	if err != nil {
		return err
	}
	p.PolicySeq, p.PolicySlot, p.changed = w.Seq, w.Segment, true
	return nil
}

func (p *progress) withPolicyWatermark(row catalog.ChainRow) catalog.ChainRow {
	if p != nil && p.PolicySlot > row.WatermarkSegment {
		row.WatermarkSeq, row.WatermarkSegment = p.PolicySeq, p.PolicySlot
	}
	return row
}

// policyView is the catalog with each watermark where it would be without rules.
type policyView struct {
	catalog.Catalog
	progress map[segment.Chain]*progress
}

func (v policyView) Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error) {
	row, err := v.Catalog.Chain(ctx, c)
	return v.progress[c].withPolicyWatermark(row), err
}
