package localtier

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/storage/lostrows"
	"github.com/strandline/strandline/segment"
)

// recoveredRows are the quarantined rows that a rebuild has made part of the chain again, after the
// verdict had listed them as missing.
type recoveredRows struct {
	// slots are the chain's rows for the quarantined segments. The row of a deleted slot can also
	// span earlier slots, including lost ones.
	slots []catalog.SlotRow
	lost  []catalog.Ref
}

func findRecovered(ctx context.Context, cat catalog.Catalog, chain segment.Chain, left []leftOver) (r recoveredRows, _ error) {
	slots, err := slotsOf(ctx, cat, chain, left)
	if err != nil {
		return r, err
	}
	for _, l := range left {
		if slot := slots[l.UUID]; slot.Next > l.Base {
			r.slots = append(r.slots, slot)
		}
	}
	if len(r.slots) == 0 {
		return r, nil
	}
	if r.lost, err = lostrows.All(ctx, cat, chain); err != nil {
		return r, fmt.Errorf("list the lost rows of chain %s: %w", chain, err)
	}
	return r, nil
}

func (r *recoveredRows) has(f *leftFrame) bool {
	contains := func(slot catalog.SlotRow) bool { return slot.First <= f.First && f.Last() < slot.Next }
	overlaps := func(lost catalog.Ref) bool { return lost.First <= f.Last() && f.First <= lost.Last }
	return slices.ContainsFunc(r.slots, contains) && !slices.ContainsFunc(r.lost, overlaps)
}
