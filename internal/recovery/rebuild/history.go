package rebuild

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// hole is a run of positions whose slots are missing, corrupt or replaced, and the seqs they held.
type hole struct {
	interval
	from, to segment.ID   // inclusive
	uuid     segment.UUID // of the last of them
	summary  string       // likewise, if the next slot has it
}

// link is how a slot names the one before it.
type link struct {
	uuid segment.UUID
	next segment.Seq
}

// firstExpected is the position from which no slot may have been deleted.
func (r *run) firstExpected(c *chain) segment.ID {
	if c.headETag != "" && c.known.Condemned > 0 {
		return c.known.Condemned
	}
	// Without a head, either no slot was deleted or the head is lost.
	if r.checkpointed {
		return max(c.known.Condemned, 1) // the journal also records slots before they are deleted
	}
	lowest := c.known.AbsorbedEnd
	if len(c.slots) > 0 {
		lowest = slices.Min(slices.Collect(maps.Keys(c.slots)))
	}
	if c.highestSeq == 0 && lowest <= maxProbes {
		return 1
	}
	return max(lowest, c.known.Condemned)
}

// traceHistory follows the links back from the chain's end. A slot that they skip is void.
// Below the first expected position only a direct link counts, because a stalled writer may
// have uploaded there after the real slot was deleted.
func (r *run) traceHistory(c *chain) {
	lowest := map[link]segment.ID{}
	for id, o := range c.slots {
		if s := o.slot; s != nil {
			l := link{s.UUID, s.Next}
			lowest[l] = min(id, cmp.Or(lowest[l], id))
		}
	}
	c.row.Condemned, c.start = min(r.firstExpected(c), c.row.AbsorbedEnd), link{c.row.LastUUID, c.row.NextSeq}
	if first := c.firstRestored(c.row.Condemned); first < c.row.Condemned {
		c.lostSlots.Deleted, c.row.Condemned = max(c.lostSlots.Deleted, c.row.Condemned), first
	}
	var open hole
	id := c.row.AbsorbedEnd - 1
	for expected := c.row.Condemned; id > 0; id-- {
		o, linked := c.slots[id], lowest[c.start] != 0 && lowest[c.start] <= id
		if id < expected && (o == nil || !linked) {
			if expected = r.slotBeforeLoss(c, id, open.to != 0); expected == 0 {
				break
			}
		}
		// A fence that was put after a lost slot names no predecessor.
		afterLoss := open.to != 0 || c.start.uuid == segment.UUID{} && c.start.next > 1
		switch {
		case o == nil || o.corrupt, id < c.lostSlots.Deleted && !linked && !c.lostSlots.matches(o.slot):
			open = hole{from: id, to: cmp.Or(open.to, id)}
			r.addUnreadable(c, id)
		case c.start == link{o.slot.UUID, o.slot.Next}, !linked && afterLoss && !o.byRebuild && o.slot.Next <= c.start.next:
			c.closeHole(&open, o.slot.Next)
			c.addSlot(o)
		case !linked && !afterLoss && c.replacesLostSlot(o, lowest):
			open = hole{from: id, to: id}
			r.damaged(o.key, "it holds another segment, and the original is missing")
			r.addVoid(c, o)
		default:
			r.addVoid(c, o)
		}
	}
	c.row.Trimmed = id + 1
	if open.to != 0 {
		first := r.seqAfter(c, id)
		c.closeHole(&open, first)
		c.start = link{next: first}
	}
	slices.Reverse(c.history)
	c.inSlots = c.inSlots.merged()
}

// slotBeforeLoss returns the position at which the history continues if the slot at id was due
// for deletion but was lost instead, or 0. Auditors record slots in the journal first and delete
// the oldest first, so two linked slots that the journal lacks are not late uploads. inHole means
// that the slot after id is already known to be lost.
func (r *run) slotBeforeLoss(c *chain, id segment.ID, inHole bool) segment.ID {
	var below segment.ID
	for at, o := range c.slots {
		if at <= id && o.slot != nil {
			below = max(below, at)
		}
	}
	if !r.journaled || below < 2 || below == id && !inHole {
		return 0
	}
	s, prev := c.slots[below].slot, c.slots[below-1]
	if prev == nil || prev.slot == nil || prev.slot.UUID != s.Prev || s.Next > c.start.next {
		return 0
	}
	c.described = c.described.merged()
	if in := (interval{s.Base, c.start.next}); in.size() == 0 || c.described.gaps(in).size() < in.size() {
		return 0
	}
	return below
}

func (c *chain) closeHole(open *hole, first segment.Seq) {
	if open.to != 0 {
		open.interval, open.uuid = interval{first, c.start.next}, c.start.uuid
		c.holes = append(c.holes, *open)
	}
	*open = hole{}
}

// describeHole learns the streams of a hole's last slot from the metadata of the next one.
func (r *run) describeHole(ctx context.Context, c *chain, h *hole) error {
	next := c.slots[h.to+1]
	if h.size() == 0 || next == nil || next.slot == nil || next.slot.Prev != h.uuid || next.byRebuild {
		return nil
	}
	info, err := next.copies[0].Head(ctx, next.key)
	if errors.Is(err, objstore.ErrNotFound) {
		return errVanished
	}
	if err != nil {
		return err
	}
	h.summary = info.Meta[segment.MetaPreviousRows]
	chunks, err := segment.ParseSummary(h.summary)
	if err != nil {
		r.damaged(next.key, causeOf(err))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	in := interval{h.next, h.next}
	for i := range chunks {
		if k := &chunks[i]; k.Last < h.next && segment.ShardOf(k.Stream, c.top.Shards) == c.Shard {
			t := r.track(k.Stream, c.Chain)
			t.spans = append(t.spans, span{first: k.First, last: k.Last, rows: k.Rows, key: segment.SlotKey(c.Chain, h.to)})
			in.first -= segment.Seq(k.Rows)
		}
	}
	c.described = append(c.described, in)
	return nil
}

// seqAfter estimates the first seq after a slot that is deleted or due for deletion.
func (r *run) seqAfter(c *chain, id segment.ID) segment.Seq {
	switch s, ok := c.oldSlots[id]; {
	case id == 0:
		return 1
	case ok:
		return min(s.Next, c.start.next)
	case c.known.AbsorbedEnd == id+1:
		return min(c.known.NextSeq, c.start.next)
	}
	// Compacted rows are only an upper bound, because they may come from later slots.
	most := min(max(c.highestSeq, c.known.WatermarkSeq)+1, c.start.next)
	if o := c.slots[id]; o != nil && o.slot != nil {
		return min(o.slot.Next, most)
	}
	c.described = c.described.merged()
	if unknown := c.described.gaps(interval{c.known.WatermarkSeq + 1, most}); r.journaled && len(unknown) > 0 {
		return unknown[len(unknown)-1].first
	}
	return most
}

func (o *object) slotRow() catalog.SlotRow {
	row := absorb.FromFooter(&segment.Footer{Slot: o.slot}, absorb.Bucket{}, o.key, o.size, absorb.Caller{}).Slot
	for i := range o.pieces {
		if o.pieces[i].codec.HasGaps() {
			row.Uncounted += o.pieces[i].Rows
		}
	}
	return row
}

func (c *chain) addSlot(o *object) {
	c.history = append(c.history, catalog.LoadSlot{SlotRow: o.slotRow()})
	c.inSlots = append(c.inSlots, interval{o.slot.Base, o.slot.Next})
	c.start = link{o.slot.Prev, o.slot.Base}
	for i := range o.pieces {
		p := &o.pieces[i]
		p.track.pieces = append(p.track.pieces, p)
	}
}

func (r *run) addUnreadable(c *chain, id segment.ID) {
	row := catalog.SlotRow{Chain: c.Chain, ID: id, Void: true}
	if o := c.slots[id]; o != nil {
		row.Bytes = o.size
	} else if id >= c.lostSlots.Deleted {
		r.damaged(segment.SlotKey(c.Chain, id), "the object is missing")
	}
	c.history = append(c.history, catalog.LoadSlot{SlotRow: row})
}

// addVoid keeps a slot that is not part of the log if it has live rows that the log lacks.
func (r *run) addVoid(c *chain, o *object) {
	row := o.slotRow()
	row.Void, row.Closed = true, false
	republished := slices.ContainsFunc(c.history, func(s catalog.LoadSlot) bool { return !s.Void && s.UUID == row.UUID && s.Next >= row.Next })
	c.history = append(c.history, catalog.LoadSlot{SlotRow: row})
	if republished || row.ID < max(c.row.Condemned, c.lostSlots.Deleted) {
		return
	}
	for i := range o.pieces {
		if p := &o.pieces[i]; p.Last >= p.track.live() {
			o.keep = true
			r.missing(c, Missing{
				Stream: p.track.stream.name, First: p.First, Last: p.Last, Rows: p.Rows, Key: o.key,
				Reason: "the log continued without this slot; it is kept, and strandline inspect --rows prints its rows",
			})
		}
	}
}

// deletedSlots returns rows for the slots before the history. Retention plans with them, so
// a seal time that is not known is taken from a later slot.
func (c *chain) deletedSlots(now time.Time, mayHaveHoles bool) (rows []catalog.SlotRow) {
	next, last := c.row.WatermarkSeq+1, c.row.Trimmed-1
	for c.hasVoidRow(last) { // keptPage has those rows
		last--
	}
	for _, id := range slices.Sorted(maps.Keys(c.oldSlots)) {
		if c.hasVoidRow(id) {
			continue
		}
		if s := c.oldSlots[id]; id > c.row.WatermarkSegment && id <= last && s.Next >= next && s.Next <= c.start.next {
			if s.First < next { // a merged row overlaps the ones before it
				s.Bytes = int64(float64(s.Bytes) * float64(s.Next-next) / float64(s.Next-s.First))
			}
			s.First, next = next, s.Next
			rows = append(rows, s)
		}
	}
	if last == 0 || len(rows) > 0 && rows[len(rows)-1].ID == last {
		return rows
	}
	rest := catalog.SlotRow{Chain: c.Chain, ID: last, First: min(next, c.start.next), Next: c.start.next, UUID: c.start.uuid, Sealed: now}
	if i := slices.IndexFunc(c.history, func(s catalog.LoadSlot) bool { return !s.Void }); i >= 0 {
		rest.Sealed = c.history[i].Sealed
	}
	if mayHaveHoles { // only rows that were found are known not to be holes
		rest.Uncounted = uint64(rest.Next - rest.First)
	}
	for _, t := range c.tracks {
		for _, p := range t.within(interval{rest.First, rest.Next}) {
			rest.Bytes += p.stored
			if !p.codec.HasGaps() {
				rest.Uncounted -= min(p.Rows, rest.Uncounted)
			}
		}
	}
	return append(rows, rest)
}

// deriveTerms completes c.terms from the slots. It reports whether they are all known.
func (c *chain) deriveTerms() bool {
	oldest := c.row.LastTerm // the newest term that a row before the existing slots can have
	if i := slices.IndexFunc(c.history, func(s catalog.LoadSlot) bool { return !s.Void }); i >= 0 {
		first := &c.history[i]
		oldest = first.Term
		if o := c.slots[first.ID]; o.slot.Fence { // it begins its term, so the rows before it are of earlier ones
			oldest = max(oldest-1, 1)
		}
	}
	if c.row.Rebuilt() {
		c.row.Term = c.row.LastTerm
		maps.DeleteFunc(c.terms, func(t segment.Term, _ catalog.TermRow) bool { return t > c.row.Term })
		c.terms[c.row.Term] = catalog.TermRow{Chain: c.Chain, Term: c.row.Term, Owner: c.row.Owner}
		oldest = max(min(oldest, c.row.Term-1), 1)
	}
	var previous *catalog.SlotRow
	for i := range c.history {
		s := &c.history[i].SlotRow
		if s.Void {
			continue
		}
		if previous == nil {
			c.termsBefore(s, oldest)
		} else if previous.Next < s.First && s.ID > c.lostSlots.Deleted { // a hole; the journal has the terms of deleted slots
			c.extendTerm(previous.Term, previous.ID, s.First)
		}
		c.extendTerm(s.Term, s.ID, s.Next)
		previous = s
	}
	if previous == nil {
		c.termsBefore(&catalog.SlotRow{ID: c.row.AbsorbedEnd, First: c.row.NextSeq}, oldest)
	}
	_, unknown := c.terms[0]
	if !unknown {
		oldest = 1
	}
	for t := oldest; t <= c.row.Term; t++ { // a term without slots may have issued tokens
		c.terms[t] = cmp.Or(c.terms[t], catalog.TermRow{Chain: c.Chain, Term: t})
	}
	return !unknown
}

// termsBefore accounts for the rows before the oldest slot, whose terms are at most newest.
func (c *chain) termsBefore(oldest *catalog.SlotRow, newest segment.Term) {
	recorded, recordedSlot, term := segment.Seq(0), segment.ID(0), segment.Term(1)
	for _, t := range c.terms {
		if t.First != 0 {
			recorded, recordedSlot, term = max(recorded, t.LastSeq), max(recordedSlot, t.Last), max(term, t.Term)
		}
	}
	if recorded+1 >= oldest.First {
		return
	}
	// Another writer begins with a fence, which has no rows. So a single slot with rows continues
	// the history of the term before it.
	termHasLastRecorded := recordedSlot != 0 && c.terms[term].Last == recordedSlot
	onlyOneUnrecorded := recordedSlot+2 == oldest.ID
	if termHasLastRecorded && onlyOneUnrecorded {
		c.extendTerm(term, recordedSlot+1, oldest.First)
		return
	}
	if term < newest { // see catalog.CheckToken
		maps.DeleteFunc(c.terms, func(t segment.Term, _ catalog.TermRow) bool { return t < newest })
		term = 0
	}
	c.extendTerm(term, 1, 1)
	c.extendTerm(term, oldest.ID-1, oldest.First)
}

func (c *chain) extendTerm(term segment.Term, id segment.ID, next segment.Seq) {
	t := c.terms[term]
	t.Chain, t.Term, t.First, t.Last, t.LastSeq = c.Chain, term, cmp.Or(t.First, id), max(t.Last, id), max(t.LastSeq, next-1)
	c.terms[term] = t
}
