package serial

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// AbsorbSlot registers a published slot and the refs of its rows.
func (c *Catalog) AbsorbSlot(ctx context.Context, a catalog.Absorb) (catalog.Absorbed, error) {
	if err := catalog.ValidateAbsorbs(&a); err != nil {
		return catalog.Absorbed{}, err
	}
	return write(ctx, c, "AbsorbSlot", func(t tx) (all catalog.Absorbed, _ error) {
		for _, slot := range a.All() {
			slot := *slot
			slot.Slot.Sealed = slot.Slot.Sealed.Round(0).UTC() // as a database would return it
			done, err := t.absorb(&slot)
			if err != nil {
				return done, err
			}
			if done.Already {
				return done, nil
			}
			all = catalog.Absorbed{Chain: done.Chain, Inserted: all.Inserted + done.Inserted, Dead: all.Dead + done.Dead}
		}
		return all, nil
	})
}

func (t tx) absorb(a *catalog.Absorb) (catalog.Absorbed, error) {
	row, err := t.Chain(a.Slot.Chain)
	if err != nil {
		return catalog.Absorbed{}, err
	}
	stored, err := t.absorbing(&a.Slot, &row)
	if err != nil {
		return catalog.Absorbed{}, err
	}
	already, err := t.guards.CheckAbsorb(&row, a, stored, t.Now())
	if err != nil {
		return catalog.Absorbed{Chain: row}, err
	}
	if already {
		return catalog.Absorbed{Chain: row, Already: true}, nil
	}
	if err := t.AbsorbMirrored(a, row.Term); err != nil {
		return catalog.Absorbed{Chain: row}, err
	}
	if a.Void {
		err := t.absorbVoid(a, &row)
		return catalog.Absorbed{Chain: row}, err
	}
	inserted, dead, err := t.absorbRefs(a, &row)
	if err != nil {
		return catalog.Absorbed{}, err
	}
	if err := t.absorbSlotRow(a, &row); err != nil {
		return catalog.Absorbed{}, err
	}
	if err := t.advanceChain(a, &row, stored.Term); err != nil {
		return catalog.Absorbed{}, err
	}
	return catalog.Absorbed{Chain: row, Inserted: inserted, Dead: dead}, nil
}

// absorbing reads the slot that is stored at the position of s, and the row of its term.
func (t tx) absorbing(s *catalog.SlotRow, row *catalog.ChainRow) (stored catalog.Absorbing, err error) {
	if s.ID < row.AbsorbedEnd {
		if stored.Stood, err = t.slot(s.Chain, s.ID); err != nil {
			return stored, err
		}
	}
	stored.Term, err = t.Term(s.Chain, s.Term)
	return stored, err
}

// slot returns nil if the position has no row.
func (t tx) slot(chain segment.Chain, id segment.ID) (*catalog.SlotRow, error) {
	slots, err := t.Slots(chain, id, id+1, 1)
	return column.One(slots), err
}

// absorbVoid advances only absorbed_end. A slot that may hold rows gets a parked settle marker,
// which blocks the chain's trim until an operator accepts the loss.
func (t tx) absorbVoid(a *catalog.Absorb, row *catalog.ChainRow) error {
	s := a.Slot
	s.Void = true
	if err := t.InsertSlot(&s, a.Key, false); err != nil {
		return err
	}
	if a.HoldsRows() {
		id := catalog.SettleID(s.Chain, s.ID)
		if err := t.arm(catalog.DutySettle, id, a.Class, catalog.Parked.Sub(t.Now())); err != nil {
			return err
		}
		if err := t.PutLastError(catalog.DutySettle, id, "void: "+a.Reason); err != nil {
			return err
		}
	}
	row.AbsorbedEnd++
	if err := t.audit("void", s.Chain.String(), catalog.DescribeVoid(a)); err != nil {
		return err
	}
	return t.PutChain(row)
}

// absorbRefs inserts one ref per chunk that has a live row, and moves the tips of the streams.
func (t tx) absorbRefs(a *catalog.Absorb, row *catalog.ChainRow) (inserted, dead int, err error) {
	if len(a.Refs) == 0 {
		return 0, 0, nil
	}
	names := a.StreamNames()
	streams, err := t.StreamsNamed(names)
	if err != nil {
		return 0, 0, err
	}
	existing, added, err := t.addMissingStreams(names, streams)
	if err != nil {
		return 0, 0, err
	}
	live, dead, err := catalog.PlaceRefs(a, row, streams)
	if err != nil {
		return 0, 0, err
	}
	if err := t.InsertStreams(added, a.Slot.Shard); err != nil {
		return 0, 0, err
	}
	if err := t.PutTips(existing, a.Slot.Shard); err != nil {
		return 0, 0, err
	}
	return len(live), dead, t.InsertRefs(live)
}

// addMissingStreams gives the names that streams lacks the next free IDs. It stores nothing.
func (t tx) addMissingStreams(names []string, streams map[string]*catalog.Stream) (existing, added []*catalog.Stream, err error) {
	var id int64
	if len(streams) < len(names) {
		if id, err = t.LastStreamID(); err != nil {
			return nil, nil, err
		}
	}
	existing = make([]*catalog.Stream, 0, len(streams))
	for _, name := range names {
		if s := streams[name]; s != nil {
			existing = append(existing, s)
			continue
		}
		id++
		streams[name] = &catalog.Stream{ID: id, Name: name, Created: t.Now()}
		added = append(added, streams[name])
	}
	return existing, added, nil
}

// absorbSlotRow records the slot, and arms its settle marker if its epoch settles.
func (t tx) absorbSlotRow(a *catalog.Absorb, row *catalog.ChainRow) error {
	s := &a.Slot
	settles, err := t.Settles(s.Epoch)
	if err != nil {
		return err
	}
	if err := t.InsertSlot(s, a.Key, settles); err != nil {
		return err
	}
	if !settles {
		return nil
	}
	row.AddTransit(s)
	return t.arm(catalog.DutySettle, catalog.SettleID(s.Chain, s.ID), a.Class, 0)
}

// advanceChain moves the chain's cursors, consumers and term past the slot.
func (t tx) advanceChain(a *catalog.Absorb, row *catalog.ChainRow, term *catalog.TermRow) error {
	next, slowestMoved := catalog.AdvanceChain(row, a, term)
	if slowestMoved {
		if err := t.armTrimCheck(row.Chain); err != nil {
			return err
		}
	}
	if err := t.PutTerm(&next); err != nil {
		return err
	}
	return t.PutChain(row)
}
