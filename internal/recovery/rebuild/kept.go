package rebuild

import (
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Auditors delete the slots around a kept one, so only the journal identifies it. findSurvivors
// recovers its readable rows. This file makes the new catalog keep it again.

const parkedReason = "void: a rebuild could not make this slot part of the log; restore it and rebuild again, or run strandline accept-loss KEY"

// isOriginal reports whether the journal shows that a slot is not a stalled writer's late upload.
func (c *chain) isOriginal(s *segment.Slot) bool {
	kept := c.kept[s.ID]
	return s.UUID == c.oldSlots[s.ID].UUID || !kept.Void && s.UUID == kept.UUID
}

// neverCompacted reports whether the journal knows no other object for these pieces of a kept slot.
// They are then no old copy of cleaned rows.
func (c *chain) neverCompacted(o *object, pieces []*piece) bool {
	if _, kept := c.kept[o.slot.ID]; !kept {
		return false
	}
	for _, p := range pieces {
		elsewhere := func(s span) bool { return s.first <= p.Last && p.First <= s.last && s.key != "" && s.key != o.key }
		if slices.ContainsFunc(p.track.spans, elsewhere) {
			return false
		}
	}
	return true
}

// staysParked reports whether a void slot was kept for accept-loss, and is still stored.
func (c *chain) staysParked(id segment.ID) bool { return c.kept[id].Parked && c.slots[id] != nil }

// isLostKept reports whether a kept slot before the history is unreadable, and rows in its range are lost.
func (c *chain) isLostKept(id segment.ID) bool {
	kept, ok := c.kept[id]
	readable := c.slots[id] != nil && c.slots[id].slot != nil
	if !ok || kept.Parked || readable || id >= c.row.Trimmed {
		return false
	}
	return slices.ContainsFunc(c.lost, func(in interval) bool { return in.first < kept.Next && kept.First < in.next })
}

// lostKeptSlots returns their rows as those of unreadable slots, so that a writer's copy can be salvaged.
func (c *chain) lostKeptSlots() (rows []catalog.LoadSlot) {
	for _, id := range slices.Sorted(maps.Keys(c.kept)) {
		if c.isLostKept(id) {
			row := c.kept[id].SlotRow
			row.Void, row.Digest = true, 0
			rows = append(rows, catalog.LoadSlot{SlotRow: row})
		}
	}
	return rows
}

func (c *chain) hasVoidRow(id segment.ID) bool { return c.staysParked(id) || c.isLostKept(id) }

// keptPage keeps the stored slots that were kept before, or that have rows which were not recovered.
func (r *run) keptPage(c *chain) *catalog.LoadPage {
	page := &catalog.LoadPage{Slots: c.lostKeptSlots()}
	checks := catalog.LoadMarkers{Duty: catalog.DutyTrimCheck, Delay: r.readGrace()}
	parked := catalog.LoadMarkers{Duty: catalog.DutySettle, Reason: parkedReason}
	for _, id := range slices.Sorted(maps.Keys(c.slots)) {
		o := c.slots[id]
		kept, wasKept := c.kept[id]
		if id >= c.row.AbsorbedEnd || !wasKept && !o.keep {
			continue
		}
		checks.Markers = append(checks.Markers, catalog.Armed{ID: o.key, Class: c.top.Class})
		if kept.Parked && id < c.row.Trimmed { // the history has the rows of later ones
			page.Slots = append(page.Slots, catalog.LoadSlot{SlotRow: kept.SlotRow})
			parked.Markers = append(parked.Markers, catalog.Armed{ID: catalog.SettleID(c.Chain, id), Class: c.top.Class})
		}
	}
	if len(checks.Markers)+len(page.Slots) == 0 {
		return nil
	}
	page.Markers = []catalog.LoadMarkers{checks, parked}
	return page
}
