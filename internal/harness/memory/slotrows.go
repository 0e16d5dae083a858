package memory

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// slotsIn lists a chain's slots from a position to, but not including, another.
func (t *tx) slotsIn(c segment.Chain, from, to segment.ID) iter.Seq[*slotRow] {
	return func(yield func(*slotRow) bool) {
		for k, s := range t.slot.from(slotKey{c, from}) {
			if k.Chain != c || k.id >= to || !yield(s) {
				return
			}
		}
	}
}

// isKept reports whether a slot has a trim-check of its own; see package lostrows.
func (t *tx) isKept(key string) bool {
	_, ok := t.marker.get(markerKey{catalog.DutyTrimCheck, key})
	return ok
}

func (t *tx) Slots(c segment.Chain, from, to segment.ID, limit int) (slots []catalog.SlotRow, _ error) {
	for s := range t.slotsIn(c, from, to) {
		if len(slots) == limit {
			break
		}
		slots = append(slots, s.SlotRow)
	}
	return slots, nil
}

func (t *tx) SlotBefore(c segment.Chain, id segment.ID) (*catalog.SlotRow, error) {
	for k, s := range t.slot.below(slotKey{c, id}) {
		if k.Chain == c {
			return new(s.SlotRow), nil
		}
		break
	}
	return nil, nil
}

func (t *tx) SlotsNewestFirst(c segment.Chain, from segment.ID, visit func(*catalog.SlotRow) bool) error {
	for k, s := range t.slot.below(slotKey{c, math.MaxInt64}) {
		if k.Chain != c || k.id < from || visit(&s.SlotRow) {
			break
		}
	}
	return nil
}

func (t *tx) DuePendingSlots(c segment.Chain, visit func(*catalog.StandingSlot) bool) error {
	var due catalog.StandingSlot
	for k, s := range t.owed.from(slotKey{c, 0}) {
		if k.Chain != c {
			break
		}
		m, ok := t.marker.get(markerKey{catalog.DutySettle, catalog.SettleID(c, s.ID)})
		if !ok || t.now.Before(m.Due) {
			continue
		}
		due = catalog.StandingSlot{SlotRow: s.SlotRow, Marker: m.Marker}
		if visit(&due) {
			break
		}
	}
	return nil
}

func (t *tx) KeptSlots(c segment.Chain) (kept []segment.ID, _ error) {
	prefix := segment.SlotPrefix(c)
	for k := range t.marker.from(markerKey{catalog.DutyTrimCheck, prefix}) {
		if !strings.HasPrefix(k.id, prefix) {
			break
		}
		if slot, ok := lostrows.KeptBy(k.duty, k.id); ok {
			kept = append(kept, slot.ID)
		}
	}
	return kept, nil
}

func (t *tx) FirstNamedSlot(c segment.Chain, from, through segment.ID) (segment.ID, error) {
	for s := range t.slotsIn(c, from, through+1) {
		if t.isNamed(s.key) && !t.isKept(s.key) {
			return s.ID, nil
		}
	}
	return 0, nil
}

func (t *tx) FirstSlotWithMarker(c segment.Chain) (segment.ID, error) {
	prefix := catalog.ChainID(c) + "."
	for k := range t.marker.from(markerKey{catalog.DutySettle, prefix}) {
		if k.duty != catalog.DutySettle || !strings.HasPrefix(k.id, prefix) {
			break
		}
		if !t.isKept(segment.SegPrefix + k.id) {
			_, id, err := catalog.ParseSettleID(k.id)
			return id, err
		}
	}
	return 0, nil
}

func (t *tx) FirstPendingSealed(c segment.Chain) (time.Time, error) {
	for k, s := range t.owed.from(slotKey{c, 0}) {
		if k.Chain != c {
			break
		}
		if !t.isKept(s.key) {
			return s.Sealed, nil
		}
	}
	return time.Time{}, nil
}

func (t *tx) InsertSlot(s *catalog.SlotRow, key string, pending bool) error {
	t.putSlot(&slotRow{SlotRow: *s, key: key, owed: pending})
	return nil
}

func (t *tx) DeleteSlotsBefore(c segment.Chain, end segment.ID) error {
	for _, s := range slices.Collect(t.slotsIn(c, 0, end)) {
		if !t.isKept(s.key) {
			t.dropSlot(s)
		}
	}
	return nil
}

func (t *tx) MergeSlots(c segment.Chain, from, to segment.ID, merged []catalog.SlotRow) error {
	for _, s := range slices.Collect(t.slotsIn(c, from, to)) {
		i, stays := slices.BinarySearchFunc(merged, s.ID, func(r catalog.SlotRow, id segment.ID) int { return cmp.Compare(r.ID, id) })
		if !stays {
			t.dropSlot(s)
			continue
		}
		next := *s
		next.First, next.Bytes, next.Sealed, next.Uncounted = merged[i].First, merged[i].Bytes, merged[i].Sealed, merged[i].Uncounted
		t.putSlot(&next)
	}
	return nil
}

func (t *tx) FinishSlots(c segment.Chain, markers []catalog.MarkerRef, ids []segment.ID) (finished int, bytes int64, _ error) {
	for i, m := range markers {
		if size, ok := t.settleDone(c, ids[i], m); ok {
			finished++
			bytes += size
		}
	}
	return finished, bytes, nil
}

// settleDone ends one slot's debt: its marker stands at its version, it owes (a void
// one's parked marker never goes this way), and no ref names it. The lease of one
// that was armed meanwhile is given back.
func (t *tx) settleDone(c segment.Chain, id segment.ID, m catalog.MarkerRef) (bytes int64, ok bool) {
	have, at := t.at(m)
	if have == nil {
		return 0, false
	}
	s, stands := t.slot.get(slotKey{c, id})
	if !at || !stands || !s.owed || t.isNamed(s.key) {
		if have.leaseVersion != have.Version {
			t.release(have)
		}
		return 0, false
	}
	t.dropMarker(have)
	paid := *s
	paid.owed = false
	t.putSlot(&paid)
	return s.Bytes, true
}
