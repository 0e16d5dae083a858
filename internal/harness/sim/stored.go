package sim

import (
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// An owner that cannot reach the catalog acknowledges and serves rows from slots that only the bucket has.
// Such a slot joins the history when a client first relies on one of its rows, provided that the bucket's
// slots continue the chain up to it. From then on every rule covers its rows.

// What a large range of seeds must reach.
const (
	ackedFromBucket   = "acknowledged from a stored slot"
	storedCaughtUp    = "stored slot absorbed by its owner"
	storedTakenOver   = "stored slot absorbed after a takeover"
	storedPromoted    = "stored slot across a promotion"
	storerYielded     = "owner yielded to a successor"
	readAwaitedAbsorb = "read waited for a stored slot"
)

// WithEmbeddedCatalog returns the run with a catalog inside the process, such as SQLite. No slot is then stored.
func (c Config) WithEmbeddedCatalog() Config {
	c.embedded = true
	return c
}

// acknowledgedFromBucket is reveal for the acknowledgement of an append.
func (k *checker) acknowledgedFromBucket(r *record) {
	if k.reveal(r); k.onlyStored(r) {
		k.sim.cover.hitLocked(k.sim, ackedFromBucket)
	}
}

// reveal adds the stored slots up to that of a record, which may be nil, to the history. Without such a slot it
// does nothing, and the caller's rule reports the record.
func (k *checker) reveal(r *record) {
	if r == nil || r.inHistory || k.sim.cfg.embedded {
		return
	}
	last := k.unabsorbedSlotOf(r)
	if last == nil {
		return
	}
	c := last.Chain
	_, followsLostSlot := k.sim.back.lost[c][k.model.chain(c).last()+1]
	slots := k.slotsContinuing(k.rows[c], last.ID)
	if k.sim.back.behind && (followsLostSlot || slots == nil) {
		k.awaitReplay(c, last.ID)
		return
	}
	for _, o := range slots {
		for _, row := range o.rows {
			k.extendHistory(c, row)
		}
		k.sim.hasStored.Store(true)
		k.storedNext[c] = max(k.storedNext[c], o.footer.Slot.Next)
	}
}

// unabsorbedSlotOf returns the newest such slot that has a record, or nil.
func (k *checker) unabsorbedSlotOf(r *record) *segment.Slot {
	for _, key := range slices.Backward(sortedKeys(k.objects)) {
		o := k.objects[key]
		if o == nil || o.footer.Slot == nil || o.footer.Slot.ID < k.rows[o.footer.Slot.Chain].AbsorbedEnd {
			continue
		}
		if slices.ContainsFunc(o.rows, func(row slotRow) bool { return row.payload == r.payload }) {
			return o.footer.Slot
		}
	}
	return nil
}

// slotsContinuing returns the slots from a chain's end through a position. It returns nil unless the next owner
// would have to absorb them all.
func (k *checker) slotsContinuing(row catalog.ChainRow, through segment.ID) (slots []*content) {
	previous, next := row.LastUUID, row.NextSeq
	for id := row.AbsorbedEnd; id <= through; id++ {
		key := segment.SlotKey(row.Chain, id)
		o := k.objects[key]
		if o == nil || row.Closed || !k.sim.mem.stands(key) {
			return nil
		}
		slot := o.footer.Slot
		if slot.Prev != previous || slot.Base != next || slot.Term > row.Term {
			return nil
		}
		slots, previous, next = append(slots, o), slot.UUID, slot.Next
	}
	return slots
}

// awaitReplay treats stored slots like the earlier ones whose registration a rollback has lost. Their rows
// must return at the same positions.
func (k *checker) awaitReplay(c segment.Chain, through segment.ID) {
	k.forget(c, k.model.chain(c).last()+1) // creates the chain's map
	lost := k.sim.back.lost[c]
	for id := k.rows[c].AbsorbedEnd; id <= through; id++ {
		o := k.objects[segment.SlotKey(c, id)]
		if o == nil {
			continue
		}
		for _, row := range o.rows {
			if _, known := lost[row.seq]; known || row.seq <= k.model.chain(c).last() {
				continue
			}
			lost[row.seq] = row.pastRow
			rec := k.model.byPayload[row.payload]
			if rec == nil || rec.inHistory {
				continue
			}
			if k.sim.cfg.topics {
				k.entered(c, row, rec)
			}
			rec.was, rec.in, rec.at, rec.sum = true, c, row.seq, row.sum
		}
	}
}

// catalogNext returns the seq after a chain's absorbed and mirrored rows.
func (k *checker) catalogNext(c segment.Chain) segment.Seq {
	return max(1, k.rows[c].NextSeq, k.mirror.next[c])
}

// onlyStored reports whether a record is in the history, but not in the catalog.
func (k *checker) onlyStored(r *record) bool { return r.inHistory && r.at >= k.catalogNext(r.in) }

// rowsInCatalog counts the rows of a stream that a reader must get although it does not confirm its end.
func (k *checker) rowsInCatalog(t *timeline) int {
	n := len(t.at)
	for n > 0 && t.at[n-1].Seq >= k.catalogNext(t.chain[n-1]) {
		n--
	}
	return n
}

// notePromotedEnds follows a promotion that dropped unacknowledged commits.
func (k *checker) notePromotedEnds() {
	next := map[segment.Chain]segment.Seq{}
	for c := range k.rows {
		next[c] = k.catalogNext(c)
	}
	k.promotedNext = append(k.promotedNext, next)
}

// droppedSinceReadBegan reports whether a promotion during the process's read left the catalog without a seq.
// Its commit was never acknowledged, so rowsInCatalog had counted it too early.
func (p *process) droppedSinceReadBegan(c segment.Chain, seq segment.Seq) bool {
	return slices.ContainsFunc(p.sim.check.promotedNext[p.readPromotions:], func(next map[segment.Chain]segment.Seq) bool { return seq >= next[c] })
}

// keptRows corrects what rowsInCatalog returned when the read began.
func (p *process) keptRows(stream string, n int) int {
	p.sim.applying.Lock()
	defer p.sim.applying.Unlock()
	t := p.sim.check.model.stream(stream)
	for n = min(n, len(t.at)); n > 0 && p.droppedSinceReadBegan(t.chain[n-1], t.at[n-1].Seq); {
		n--
	}
	return n
}

// keptSeqs is keptRows for a chain's last seq.
func (p *process) keptSeqs(c segment.Chain, last int) int {
	p.sim.applying.Lock()
	defer p.sim.applying.Unlock()
	for last > 0 && p.droppedSinceReadBegan(c, segment.Seq(last)) {
		last--
	}
	return last
}

// countStored follows the absorb of a slot.
func (k *checker) countStored(row *catalog.ChainRow, slot *catalog.SlotRow) {
	switch {
	case slot.First >= k.storedNext[row.Chain]:
	case slot.Term == row.Term:
		k.sim.cover.hitLocked(k.sim, storedCaughtUp)
	default:
		k.sim.cover.hitLocked(k.sim, storedTakenOver)
	}
}

// countWait recognises the polls with which an owner yields, and a read waits for an absorb.
func (p *process) countWait() {
	if p.audits || !p.sim.hasStored.Load() { // walking the stack is expensive
		return
	}
	if calledFrom(".yieldIfSeen") {
		p.hit(storerYielded)
	} else if calledFrom(".awaitAbsorb") {
		p.hit(readAwaitedAbsorb)
	}
}
