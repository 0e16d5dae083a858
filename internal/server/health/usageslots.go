package health

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// slotBytes divides one copy of a chain's slots. What total has beyond the other fields is live.
type slotBytes struct {
	total, metadata int64
	expired         int64 // whole slots that retention has passed
	deleted         int64 // deleted rows that still have a ref
	unreferenced    int64 // rows that were either compacted or deleted
}

func (b *slotBytes) add(slot *catalog.SlotRow, refs catalog.ObjectSize, watermark segment.Seq) {
	b.total += slot.Bytes
	rows := int64(slot.Next - slot.First)
	if rows > 0 && slot.Next-1 <= watermark {
		b.expired += slot.Bytes
		return
	}
	b.deleted += refs.Bytes - refs.LiveBytes
	rest := max(slot.Bytes-refs.Bytes, 0)
	metadata := rest
	if refs.Rows < rows {
		metadata = min(rest, footerEntryBytes*refs.Chunks)
	}
	b.metadata += metadata
	b.unreferenced += rest - metadata
}

func (s *bucketScan) addChains(ctx context.Context) error {
	chains, err := s.cat.Chains(ctx)
	if err != nil {
		return err
	}
	epochs, err := s.cat.Topologies(ctx)
	if err != nil {
		return err
	}
	for i := range chains {
		c := &chains[i]
		var sum slotBytes
		if err := s.eachSlot(ctx, c, func(slot *catalog.SlotRow) {
			var refs catalog.ObjectSize
			s.slotRefs.each(ctx, segment.SlotKey(c.Chain, slot.ID), func(o *catalog.ObjectSize) { refs = *o })
			sum.add(slot, refs, c.WatermarkSeq)
		}); err != nil {
			return err
		}
		if epoch := catalog.EpochIn(epochs, c.Epoch); epoch != nil && len(epoch.Buckets) > 1 {
			s.Copies.addBytes(sum.total * int64(len(epoch.Buckets)-1))
		}
		s.addSlots(sum, s.deadUnder(segment.SlotPrefix(c.Chain)))
	}
	return nil
}

// addSlots uses a chain's dead-bytes records to tell deleted rows from compacted ones.
func (s *bucketScan) addSlots(sum slotBytes, records []catalog.DeadObject) {
	s.Metadata.addBytes(sum.metadata)
	s.addDeleted(sum.expired, s.Time.Add(s.grace), s.schedule.LeavesBy(s.Time))
	rest := sum.unreferenced + sum.deleted
	for i := range records {
		d := &records[i]
		recorded := min(rest, d.Bytes)
		s.addRewritten(recorded, d.Deadline)
		rest -= recorded
	}
	// Records are mostly written as refs are removed, so they cover the unreferenced bytes first.
	copies := max(rest-sum.deleted, 0)
	if s.unrecorded {
		copies = 0 // an operator must not conclude that deleted rows have left the bucket
	}
	s.Copies.addBytes(copies)
	s.addRewritten(rest-copies, time.Time{})
}

// eachSlot visits a chain's stored slots in order, starting with the damaged ones that a trim has kept.
func (s *bucketScan) eachSlot(ctx context.Context, c *catalog.ChainRow, visit func(*catalog.SlotRow)) error {
	var kept []segment.ID
	s.trims.each(ctx, segment.SlotPrefix(c.Chain), func(m *catalog.Marker) {
		if slot, ok := lostrows.KeptBy(m.Duty, m.ID); ok && slot.ID < c.Trimmed {
			kept = append(kept, slot.ID)
		}
	})
	for _, id := range kept {
		page, err := s.cat.Slots(ctx, c.Chain, id, 1)
		if err != nil {
			return err
		}
		if len(page) == 1 && page[0].ID == id {
			visit(&page[0])
		}
	}
	for from := c.Trimmed; from < c.AbsorbedEnd; {
		page, err := s.cat.Slots(ctx, c.Chain, from, usagePage)
		if err != nil || len(page) == 0 {
			return err
		}
		for i := range page {
			visit(&page[i])
		}
		from = page[len(page)-1].ID + 1
	}
	return nil
}
