package rebuild

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// lostSlots is the state record by which a later rebuild recognises slots that an operator has
// put back, even after auditors have deleted the slots that link to them.
type lostSlots struct {
	Holes []savedHole `json:"holes"`
	// Deleted is set once the history has been extended back to such a slot. Auditors deleted
	// the other slots before this position.
	Deleted segment.ID `json:"deleted,omitempty"`
}

// savedHole is a hole that had lost rows. UUID is zero if no slot linked to it.
type savedHole struct {
	From  segment.ID   `json:"from"`
	To    segment.ID   `json:"to"`
	First segment.Seq  `json:"first"`
	Next  segment.Seq  `json:"next"`
	UUID  segment.UUID `json:"uuid"`
}

func (r *run) readLostSlots(c *chain) {
	if json.Unmarshal(r.state[lostrows.LossKey(c.Chain)], &c.lostSlots) != nil { // most chains have none
		c.lostSlots = lostSlots{}
	}
	c.lostSlots.Holes = append(c.lostSlots.Holes, r.survivors[c.Chain]...)
}

// findSurvivors notes the slots that auditors had begun to delete and that still hold missing rows,
// so that the next attempt treats them as put back. It reports whether it found a new one.
func (r *run) findSurvivors() (found bool) {
	for _, c := range r.ordered {
		for _, id := range slices.Sorted(maps.Keys(c.slots)) {
			o := c.slots[id]
			// The journal tells the slot from a stalled writer's late upload.
			if id >= c.row.Trimmed || o.slot == nil || !c.isOriginal(o.slot) || c.lostSlots.matches(o.slot) {
				continue
			}
			if lost := o.lostPieces(); len(lost) == 0 || !c.neverCompacted(o, lost) && r.refusesSurvivor(lost) {
				continue
			}
			s := o.slot
			r.survivors[c.Chain], found = append(r.survivors[c.Chain], savedHole{From: id, To: id, First: s.Base, Next: s.Next, UUID: s.UUID}), true
		}
	}
	return found
}

// lostPieces returns those of an object that overlap a loss which no operator has accepted.
func (o *object) lostPieces() (found []*piece) {
	lost := func(p *piece) bool { return p.object == nil && p.accepted == nil }
	for i := range o.pieces {
		if p := &o.pieces[i]; slices.ContainsFunc(p.track.within(interval{p.First, p.Last + 1}), lost) {
			found = append(found, p)
		}
	}
	return found
}

func (r *run) saveLostSlots(c *chain) (err error) {
	for _, s := range c.lostKeptSlots() {
		if hole := (savedHole{From: s.ID, To: s.ID, First: s.First, Next: s.Next, UUID: s.UUID}); !slices.Contains(c.lostSlots.Holes, hole) {
			c.lostSlots.Holes = append(c.lostSlots.Holes, hole)
		}
	}
	if len(c.lostSlots.Holes) > 0 || len(c.lost) > 0 {
		r.state[lostrows.LossKey(c.Chain)], err = json.Marshal(&c.lostSlots)
	}
	return err
}

func (l *lostSlots) add(h *hole) {
	saved := savedHole{From: h.from, To: h.to, First: h.first, Next: h.next, UUID: h.uuid}
	if h.from >= l.Deleted && !slices.Contains(l.Holes, saved) {
		l.Holes = append(l.Holes, saved)
	}
}

// matches reports whether a slot is one of the lost ones, and not a stalled writer's late upload.
func (l *lostSlots) matches(s *segment.Slot) bool {
	return s != nil && slices.ContainsFunc(l.Holes, func(h savedHole) bool {
		if s.ID < h.From || s.ID > h.To || s.Base < h.First || s.Base >= h.Next {
			return false
		}
		return h.UUID == segment.UUID{} || s.UUID == h.UUID || s.ID < h.To && s.Next <= h.Next
	})
}

// firstRestored returns the lowest position of a slot that was put back, or limit if that is lower.
func (c *chain) firstRestored(limit segment.ID) segment.ID {
	for id, o := range c.slots {
		if id < limit && c.lostSlots.matches(o.slot) {
			limit = id
		}
	}
	return limit
}

// reopen discards the end that an earlier rebuild recorded if a restored slot has replaced its
// fence, or any object has rows beyond it. The chain then gets a new fence. No other row can have the seqs
// that this adds, because all later appends went to a new epoch.
func (c *chain) reopen() {
	recorded, last := c.known, c.slots[c.known.AbsorbedEnd-1]
	if last == nil || last.slot == nil {
		return
	}
	replaced := !last.byRebuild && c.replacesFence(last.slot) || c.hasRowsAfterFence(last)
	if !replaced && (!last.byRebuild || last.slot.Prev != segment.UUID{}) {
		return
	}
	from := c.firstRestored(min(recorded.Condemned, last.slot.ID))
	for _, id := range slices.Sorted(maps.Keys(c.slots)) {
		if s := c.slots[id].slot; s != nil && id >= from {
			c.known.AbsorbedEnd, c.known.NextSeq, c.known.LastUUID = id, s.Base, s.Prev
			break
		}
	}
	c.known.Closed, c.known.Owner = false, segment.UUID{}
	if !replaced && c.end().NextSeq <= recorded.NextSeq {
		c.known = recorded
	} else if recorded.Rebuilt() {
		delete(c.terms, recorded.LastTerm) // the old fence's
		c.reopenedAt = recorded.NextSeq
	}
}

func (c *chain) hadMissingSlots() bool { return c.reopenedAt != 0 || len(c.lostSlots.Holes) > 0 }

// wasMissing reports whether an earlier rebuild lacked a slot in this range.
func (c *chain) wasMissing(in interval) bool {
	if c.reopenedAt != 0 && in.next > c.reopenedAt {
		return true
	}
	return slices.ContainsFunc(c.lostSlots.Holes, func(h savedHole) bool { return h.First < in.next && in.first < h.Next })
}

// hasRowsAfterFence reports whether a slot is an earlier rebuild's fence, and rows of a lost last slot
// or a later slot have appeared since, for example in a delayed upload.
func (c *chain) hasRowsAfterFence(o *object) bool {
	if !o.byRebuild {
		return false
	}
	hasLaterRows := o.slot.Next <= c.highestSeq
	return hasLaterRows || c.hasWritersSlotAfter(o.slot.ID)
}

func (c *chain) hasWritersSlotAfter(position segment.ID) bool {
	for id, o := range c.slots {
		if id > position && o.slot != nil && !o.byRebuild {
			return true
		}
	}
	return false
}

// replacesFence reports whether the slot at the last recorded position was copied over a fence.
func (c *chain) replacesFence(s *segment.Slot) bool {
	known := &c.known
	if s.UUID == known.LastUUID || s.Prev == known.LastUUID {
		return false
	}
	if known.Rebuilt() {
		return true
	}
	// A head does not record that its chain is closed.
	for _, o := range c.slots {
		if o.slot != nil && o.slot.UUID == known.LastUUID {
			return false
		}
	}
	return s.ID >= known.Condemned && s.Rows() > 0 && s.Next >= known.NextSeq
}

// endsCorrupt reports whether the last slot before a position is corrupt and of unknown length.
// It ignores the fences that reopen discarded.
func (c *chain) endsCorrupt(id segment.ID) bool {
	for id--; c.slots[id] != nil && c.slots[id].byRebuild; {
		id--
	}
	return c.slots[id] != nil && c.slots[id].corrupt && id >= c.known.AbsorbedEnd
}
