package salvage

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// recoveredRows are the quarantined rows that a rebuild has made part of the chain again, after the
// verdict had listed them as missing.
type recoveredRows struct {
	// slots are the chain's rows for the quarantined segments. The row of a deleted slot can also
	// span earlier slots, including lost ones.
	slots []catalog.SlotRow
	// stored has the ranges of each stream's refs. A stream that was only in a lost slot has none,
	// not even a lost one.
	stored map[string][]seqRange
	lost   []seqRange
}

type seqRange struct{ first, last segment.Seq }

func findRecovered(ctx context.Context, cat catalog.Catalog, chain segment.Chain, left []Segment) (r recoveredRows, _ error) {
	slots, err := SlotsOf(ctx, cat, chain, left)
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
	if err := r.readRefs(ctx, cat, chain, seqRange{left[0].Base, left[len(left)-1].Next - 1}); err != nil {
		return r, fmt.Errorf("list the refs of chain %s: %w", chain, err)
	}
	return r, nil
}

func (r *recoveredRows) readRefs(ctx context.Context, cat catalog.Catalog, chain segment.Chain, in seqRange) error {
	r.stored = map[string][]seqRange{}
	for from := in.first; ; {
		refs, err := cat.ChainRefs(ctx, chain, from, catalog.MaxPage)
		if err != nil || len(refs) == 0 {
			return err
		}
		from = refs[len(refs)-1].Last + 1
		for i := range refs {
			switch ref := &refs[i]; {
			case ref.First > in.last:
			case ref.Kind == catalog.RefLost:
				r.lost = append(r.lost, seqRange{ref.First, ref.Last})
			default:
				r.stored[ref.Stream] = append(r.stored[ref.Stream], seqRange{ref.First, ref.Last})
			}
		}
	}
}

func (r *recoveredRows) has(f *leftFrame) bool {
	spans := func(slot catalog.SlotRow) bool { return slot.First <= f.First && f.Last() < slot.Next }
	overlaps := func(in seqRange) bool { return in.first <= f.Last() && f.First <= in.last }
	return slices.ContainsFunc(r.slots, spans) && slices.ContainsFunc(r.stored[f.Stream], overlaps) && !slices.ContainsFunc(r.lost, overlaps)
}
