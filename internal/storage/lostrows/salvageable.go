package lostrows

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/unwrap"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/segment"
)

// Salvageable is a range of lost rows that only a writer's directory can still have. A rebuild records
// it in the state table, because the lost slot's row is removed when auditors delete the slots around it.
type Salvageable struct {
	Slot  segment.ID   `json:"slot"` // the last of the lost slots
	First segment.Seq  `json:"first"`
	Next  segment.Seq  `json:"next"`
	UUID  segment.UUID `json:"uuid"` // set if deleted rows precede First
}

// SalvageableKey is the state record that has a chain's ranges, as a JSON array.
func SalvageableKey(chain segment.Chain) string {
	return statetable.Rebuild + "salvageable/" + chain.String()
}

// ListSalvageable returns the recorded ranges that still have lost rows, unless an operator has accepted the loss.
// It returns them all if the catalog cannot list refs.
func ListSalvageable(ctx context.Context, cat catalog.SlotPager, chain segment.Chain) ([]Salvageable, error) {
	var ranges []Salvageable
	if _, err := statetable.Load(ctx, statetable.Of(cat), SalvageableKey(chain), &ranges); err != nil || len(ranges) == 0 {
		return nil, err
	}
	lister, ok, err := unwrap.As[Lister](ctx, cat)
	if err != nil || !ok {
		return ranges, err
	}
	lost, err := Unaccepted(ctx, lister, chain)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(ranges, func(s Salvageable) bool {
		return !slices.ContainsFunc(lost, func(r catalog.Ref) bool { return r.First < s.Next && s.First <= r.Last })
	}), nil
}
