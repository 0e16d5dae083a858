package lostrows

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// Salvageable is a range of lost rows that only a writer's directory can still have. A rebuild records
// it in the state table, because the lost slot's row is removed when auditors delete the slots around it.
type Salvageable struct {
	Slot  segment.ID   `json:"slot"` // the last of the lost slots
	First segment.Seq  `json:"first"`
	Next  segment.Seq  `json:"next"`
	UUID  segment.UUID `json:"uuid"` // set if expired rows precede First
}

// SalvageableKey is the state record that has a chain's ranges, as a JSON array.
func SalvageableKey(chain segment.Chain) string {
	return statetable.Rebuild + "salvageable/" + chain.String()
}

// ListSalvageable returns the recorded ranges, except those whose loss an operator has accepted.
// A range without lost refs is included, because it can have rows of streams that the rebuild did not find.
func ListSalvageable(ctx context.Context, cat catalog.Catalog, chain segment.Chain) ([]Salvageable, error) {
	ranges, err := loadSalvageable(ctx, cat, chain)
	if err != nil || len(ranges) == 0 {
		return nil, err
	}
	lost, err := All(ctx, cat, chain)
	if err != nil {
		return nil, err
	}
	return withoutAccepted(ranges, lost), nil
}

func loadSalvageable(ctx context.Context, state catalog.StateStore, chain segment.Chain) (ranges []Salvageable, err error) {
	_, err = statetable.Load(ctx, state, SalvageableKey(chain), &ranges)
	return ranges, err
}

func withoutAccepted(ranges []Salvageable, lost []catalog.Ref) []Salvageable {
	return slices.DeleteFunc(ranges, func(s Salvageable) bool { return s.wasAccepted(lost) })
}

func (s *Salvageable) wasAccepted(lost []catalog.Ref) (accepted bool) {
	for i := range lost {
		ref := &lost[i]
		if ref.First >= s.Next || ref.Last < s.First {
			continue
		}
		if accepted = isAccepted(ref); !accepted {
			return false
		}
	}
	return accepted
}
