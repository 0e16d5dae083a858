package coldload

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/segment"
)

const (
	// smallSlotBytes is the size up to which one GET reads a slot's footer and rows.
	smallSlotBytes = 512 << 10
	// slotTailBytes is the first read of a larger slot: a footer of about 300 chunks.
	slotTailBytes = 16 << 10
)

// slotsAt returns the next slots, not condemned or void, that hold rows at or after next.
func (sc *scan) slotsAt(ctx context.Context, row *catalog.ChainRow) ([]catalog.SlotRow, error) {
	sc.slot = max(row.Condemned, sc.slot)
	for {
		page, err := sc.reader.catalog.Slots(ctx, sc.chain, sc.slot, sc.reader.cfg.PlanRefs)
		if err != nil {
			return nil, fmt.Errorf("scan chain %s: %w", sc.chain, err)
		}
		var slots []catalog.SlotRow
		for i := range page {
			if s := &page[i]; !s.Void && s.Next > max(sc.next, s.First) {
				slots = append(slots, *s)
			} else if len(slots) == 0 {
				sc.slot = s.ID + 1
			}
		}
		if len(slots) > 0 || len(page) < sc.reader.cfg.PlanRefs {
			return slots, nil
		}
	}
}

// slotBatch returns the leading slots that one stretch reads: more with each stretch, within
// the scan's memory.
func (sc *scan) slotBatch(slots []catalog.SlotRow, border segment.Seq) []catalog.SlotRow {
	sc.slotsAhead = min(max(4*sc.slotsAhead, sc.reader.smallGets()), sc.reader.cfg.PlanRefs)
	n, size := 1, slots[0].Bytes
	for ; n < min(len(slots), sc.slotsAhead) && slots[n].First == slots[n-1].Next && slots[n].First <= border; n++ {
		if size += slots[n].Bytes; size > sc.reader.share()/3 {
			break
		}
	}
	return slots[:n]
}

// slotStretch plans consecutive slots from their footers, with one ref per chunk. It ends
// before a slot whose footer cannot be read, and fails only if that is the first one.
func (sc *scan) slotStretch(ctx context.Context, slots []catalog.SlotRow, border segment.Seq) (stretch, error) {
	slots = sc.slotBatch(slots, border)
	st := stretch{dense: true, slots: slots}
	top, _, err := sc.topology(ctx)
	if err != nil {
		return st, err
	}
	refs, errs := make([][]catalog.Ref, len(slots)), make([]error, len(slots))
	inParallel(len(slots), sc.reader.smallGets(), func(i int) {
		refs[i], errs[i] = sc.slotRefs(ctx, &slots[i], top.Class, border)
	})
	for i := 0; i < len(slots) && errs[i] == nil; i++ {
		st.refs, st.end = append(st.refs, refs[i]...), min(border, slots[i].Next-1)
	}
	return st, errs[0]
}

// slotRefs returns a ref for each of a slot's chunks that overlaps next to border.
func (sc *scan) slotRefs(ctx context.Context, slot *catalog.SlotRow, class segment.Class, border segment.Seq) ([]catalog.Ref, error) {
	ref := catalog.Ref{
		Chain: sc.chain, First: slot.First, Last: slot.Next - 1, Kind: catalog.RefSlot, Class: class,
		Key: segment.SlotKey(sc.chain, slot.ID), Revision: -1, Chunks: 1,
	}
	tailBytes := int64(slotTailBytes)
	if slot.Bytes <= smallSlotBytes {
		tailBytes = max(tailBytes, slot.Bytes)
	}
	f, body, err := sc.reader.footer(ctx, &ref, objread.Registered(slot), tailBytes)
	if err != nil {
		return nil, sc.inScan(err)
	}
	if body != nil {
		sc.chunks.putBody(ref.Key, slotBody{body, ref.Last})
	}
	var refs []catalog.Ref
	for i := range f.Chunks {
		c := &f.Chunks[i]
		if c.Stream == "" || c.Last < sc.next || c.First > border {
			continue
		}
		r := ref
		r.Stream, r.First, r.Last, r.Rows, r.RowSum = c.Stream, c.First, c.Last, c.Rows, c.RowSum
		r.Offset, r.Stored, r.Raw, r.Codec, r.CRC, r.Sum = c.Offset, c.Stored, c.Raw, c.Codec, c.CRC, c.Sum
		refs = append(refs, r)
	}
	return refs, nil
}

// slotOf returns the slot of a dense stretch that holds seq.
func (st *stretch) slotOf(seq segment.Seq) *catalog.SlotRow {
	i := 0
	for i+1 < len(st.slots) && st.slots[i].Next <= seq {
		i++
	}
	return &st.slots[i]
}

// topology returns the chain's epoch and all epochs.
func (sc *scan) topology(ctx context.Context) (*catalog.Topology, []catalog.Topology, error) {
	tops, err := sc.reader.catalog.Topologies(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("scan chain %s: %w", sc.chain, err)
	}
	if top := catalog.EpochIn(tops, sc.chain.Epoch); top != nil {
		return top, tops, nil
	}
	return nil, nil, fmt.Errorf("scan chain %s: %w: its epoch", sc.chain, catalog.ErrNotFound)
}
