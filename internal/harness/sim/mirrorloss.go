package sim

import (
	"fmt"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// noteUnpublished records the mirrored rows that a rebuild reports as missing.
func (k *checker) noteUnpublished(report *rebuild.Report) {
	for _, m := range report.Missing {
		if m.Mirrored {
			k.mirror.unpublished = append(k.mirror.unpublished, m)
		}
	}
}

// followsLostSlot reports whether the run destroyed the slot that ends just before the rows.
func (k *checker) followsLostSlot(m rebuild.Missing) bool {
	chain := segment.Chain{Epoch: m.Epoch, Shard: m.Shard}
	for key, o := range k.lost {
		if slot := o.footer.Slot; slot != nil && slot.Chain == chain && slot.Next == m.First && k.stillLost(key) {
			return true
		}
	}
	return false
}

// acceptMirrorLoss runs accept-loss --mirror, as a rebuild's report asks, if destroyed slots explain
// all the rows that it could not publish. Keys that are held for any other reason stay, and fail I5.
func (p *process) acceptMirrorLoss() error {
	k := p.sim.check
	if len(k.mirror.unpublished) == 0 {
		return nil
	}
	for _, m := range k.mirror.unpublished {
		if !k.excused(exemptRebuildIncomplete, k.followsLostSlot(m)) {
			return nil
		}
	}
	loss, err := mirror.FindLoss(p.ctx, p.catalog, p.classes)
	if err != nil {
		return err
	}
	if len(loss.Spans) > 0 {
		return fmt.Errorf("accept-loss --mirror would delete rows from the rebuilt catalog: %+v", loss.Spans)
	}
	return loss.Accept(p.ctx, p.catalog)
}
