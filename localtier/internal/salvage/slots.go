package salvage

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// slotPage is how many slot rows are read at a time.
const slotPage = 1000

// SlotsOf returns the chain's row for each of the segments, or zero if it has none.
func SlotsOf(ctx context.Context, cat catalog.SlotPager, chain segment.Chain, all []Segment) (map[segment.UUID]catalog.SlotRow, error) {
	slots := make(map[segment.UUID]catalog.SlotRow)
	for _, l := range all {
		slots[l.UUID] = catalog.SlotRow{}
	}
	// A slot's position is never below its segment's local ID.
	for from := segment.ID(1); len(all) > 0; {
		page, err := cat.Slots(ctx, chain, max(from, all[0].ID), slotPage)
		if err != nil {
			return nil, fmt.Errorf("read the slots: %w", err)
		}
		for _, r := range page {
			if _, ours := slots[r.UUID]; ours && !r.Void {
				slots[r.UUID] = r
			}
		}
		if len(page) < slotPage {
			break
		}
		from = page[len(page)-1].ID + 1
	}
	return slots, nil
}

// LostSlots returns the slots that the rebuild could not read. Their First equals Next if
// it found their rows in other objects.
func LostSlots(ctx context.Context, cat catalog.Catalog, row catalog.ChainRow) ([]catalog.SlotRow, error) {
	lost, err := unreadableSlots(ctx, cat, row)
	if err != nil {
		return nil, err
	}
	recorded, err := lostrows.ListSalvageable(ctx, cat, row.Chain)
	if err != nil {
		return nil, fmt.Errorf("list the lost slots: %w", err)
	}
	// A recorded range replaces the slot's row, which is empty once the streams with lost refs are deleted.
	// Of two ranges for a slot, the later is more exact.
	for _, s := range recorded {
		lost = slices.DeleteFunc(lost, func(r catalog.SlotRow) bool { return r.ID == s.Slot })
		lost = append(lost, catalog.SlotRow{Chain: row.Chain, ID: s.Slot, Void: true, First: s.First, Next: s.Next, UUID: s.UUID})
	}
	slices.SortFunc(lost, func(a, b catalog.SlotRow) int { return cmp.Compare(a.ID, b.ID) })
	return lost, nil
}

// unreadableSlots returns the lost slots that still have a row, and whose key no other segment has taken.
func unreadableSlots(ctx context.Context, cat catalog.SlotPager, row catalog.ChainRow) (lost []catalog.SlotRow, err error) {
	for from := segment.ID(1); ; {
		page, err := cat.Slots(ctx, row.Chain, from, slotPage)
		if err != nil {
			return nil, fmt.Errorf("read the slots: %w", err)
		}
		for _, r := range page {
			mayBeStored := r.ID >= row.Trimmed || r.Bytes > 0 // the cursor passes a corrupt slot, which is kept
			if r.Void && r.Digest == 0 && mayBeStored {
				lost = append(lost, r)
			}
		}
		if len(page) < slotPage {
			return lost, nil
		}
		from = page[slotPage-1].ID + 1
	}
}
