package rebuild

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// checkCounts examines the seqs that neither a slot nor the journal describes. A chain uses
// every seq, so the rows must add up unless some were deleted. It returns false if deletions
// leave the question open.
func (r *run) checkCounts(c *chain) (decided bool) {
	unknown := c.described.gaps(interval{c.row.WatermarkSeq + 1, c.row.NextSeq})
	if len(unknown) == 0 {
		return true
	}
	intact := r.undeletedFrom(c)
	whole := interval{1, c.row.NextSeq}
	if rows, _ := c.count(whole); rows == whole.size() {
		return true
	}
	found := c.found()
	decided = true
	for _, in := range unknown {
		if rows, exact := c.count(in); exact && rows == in.size() {
			continue
		}
		c.unverified = true
		lostFrom := in.next // deletions do not explain a slot that is missing
		for _, h := range c.holes {
			if in.next <= h.next {
				lostFrom = min(lostFrom, h.first)
			}
		}
		if in.first < lostFrom {
			in.first, decided = max(in.first, min(intact, lostFrom)), decided && intact == 1
		}
		counted := in
		if intact == 1 && len(unknown) == 1 {
			counted = whole // no piece can cross it
		}
		rows, _ := c.count(counted)
		if min(intact, lostFrom) <= counted.first {
			rows -= min(rows, c.countedOutside(counted))
		}
		r.reportShortfall(c, in, found.gaps(in), counted.size()-min(rows, counted.size()))
		if lost := (interval{max(lostFrom, in.first), in.next}); counted != whole && c.crossesIntoDeletedSlots(lost) {
			r.reportUncountable(c, lost)
		}
	}
	return decided && len(c.lost) > 0 || !c.unverified
}

// undeletedFrom is the seq from which no row of the chain was deleted.
func (r *run) undeletedFrom(c *chain) segment.Seq {
	from := max(c.row.WatermarkSeq+1, r.forgottenBefore(c))
	for _, s := range r.sorted {
		if s.liveFrom.Epoch >= c.Epoch && segment.ShardOf(s.name, c.top.Shards) == c.Shard {
			from = max(from, (&track{stream: s, chain: c}).live())
		}
	}
	return from
}

// count adds up the chosen pieces that overlap an interval. It is exact if all are inside it.
func (c *chain) count(in interval) (rows uint64, exact bool) {
	exact = true
	for _, t := range c.tracks {
		for _, p := range t.within(in) {
			rows += p.Rows
			exact = exact && p.First >= in.first && p.Last < in.next
		}
	}
	return rows, exact
}

// found returns the seqs that some piece spans, whether live, deleted or lost.
func (c *chain) found() (all intervals) {
	for _, t := range c.tracks {
		for _, p := range slices.Concat(t.pieces, t.chosen) {
			all = append(all, interval{p.First, p.Last + 1})
		}
	}
	return all.merged()
}

// countedOutside is how many of the rows that count adds up are in slots outside the interval.
func (c *chain) countedOutside(in interval) (rows uint64) {
	for _, t := range c.tracks {
		for _, p := range t.within(in) {
			if p.object == nil || p.First >= in.first && p.Last < in.next {
				continue
			}
			for _, q := range t.pieces {
				if q.object != nil && q.object.slot != nil && q.First >= p.First && q.Last <= p.Last && (q.Last < in.first || q.First >= in.next) {
					rows += q.Rows
				}
			}
		}
	}
	return rows
}

// crossesIntoDeletedSlots reports whether a piece has an unknown number of its rows outside the interval.
func (c *chain) crossesIntoDeletedSlots(in interval) bool {
	known := slices.Concat(c.inSlots, intervals{in}).merged()
	return slices.ContainsFunc(c.tracks, func(t *track) bool {
		return slices.ContainsFunc(t.within(in), func(p *piece) bool {
			return p.object != nil && len(known.gaps(interval{p.First, p.Last + 1})) > 0
		})
	})
}

// reportUncountable reports the seqs of missing slots that compacted objects may or may not hold.
func (r *run) reportUncountable(c *chain, in interval) {
	open := slices.Concat(c.lost, c.accounted()).merged().gaps(in)
	if len(open) == 0 {
		return
	}
	in = interval{open[0].first, open[len(open)-1].next}
	c.lost, c.suspects = append(c.lost, in), append(c.suspects, suspect{interval: in})
	r.missing(c, Missing{
		First: in.first, Last: in.next - 1, Possible: true,
		Reason: "a slot is missing, and nothing shows that all its rows were compacted",
	})
}

// reportShortfall reports that an interval lacks at least so many rows. No piece spans its gaps.
func (r *run) reportShortfall(c *chain, in interval, gaps intervals, rows uint64) {
	// A loss of unknown size may explain the difference.
	explained := slices.ContainsFunc(c.tracks, func(t *track) bool {
		return slices.ContainsFunc(t.chosen, func(p *piece) bool { return p.Rows == 0 })
	})
	if gaps.size() < rows && !explained {
		// They are interleaved with rows that were found.
		r.reportUnattributed(c, in, rows)
		return
	}
	for _, gap := range gaps {
		r.reportUnattributed(c, gap, gap.size())
	}
}

// reportUnattributed reports rows of unknown streams, and leaves them to markSuspects.
func (r *run) reportUnattributed(c *chain, in interval, rows uint64) {
	s := suspect{interval: in}
	m := Missing{First: in.first, Last: in.next - 1, Rows: rows, Reason: "the bucket does not record which streams had these rows"}
	for _, h := range c.holes {
		if h.first >= in.next || in.first >= h.next {
			continue
		}
		s.key = segment.SlotKey(c.Chain, h.from)
		if h.from == h.to && h.first <= in.first && in.next <= h.next {
			s.summary = h.summary
		}
		if in.next == c.row.NextSeq && c.row.Rebuilt() && h.uuid == (segment.UUID{}) {
			c.openEnded, m.OpenEnded = true, true
			state := "corrupt"
			if c.slots[h.to] == nil {
				state = "missing"
			}
			m.Last, m.Rows, m.Reason = 0, 0, "the shard's last slot is "+state+", and nothing else records its rows"
		}
	}
	m.Key = s.key
	c.lost, c.suspects = append(c.lost, in), append(c.suspects, s)
	r.missing(c, m)
}

// checkHoles completes the rows of unreadable slots. A returning writer directory is
// compared with them: First to Next are the seqs of which it has the only copy.
func (r *run) checkHoles(c *chain) {
	lost := c.lost.merged()
	for _, h := range c.holes {
		row := &c.history[h.to-c.row.Trimmed].SlotRow
		switch {
		case h.size() == 0:
			continue
		case lost.gaps(h.interval).size() == h.size(): // its rows are elsewhere
			row.First, row.Next, row.UUID = h.next, h.next, h.uuid
			continue
		case !c.recoveredAny(h.interval):
			s := c.salvageable(&h)
			row.First, row.Next, row.UUID = s.First, s.Next, cmp.Or(s.UUID, row.UUID)
		}
		c.lostSlots.add(&h)
		for id := h.from; id <= h.to; id++ {
			if o := c.slots[id]; o != nil && o.corrupt {
				o.keep = true
			}
		}
	}
}

// salvageable leaves out the rows that the shard's retention has deleted. Salvage itself skips
// those of deleted and trimmed streams.
func (c *chain) salvageable(h *hole) lostrows.Salvageable {
	s := lostrows.Salvageable{Slot: h.to, First: min(max(h.first, c.row.WatermarkSeq+1), h.next), Next: h.next}
	if s.First > h.first {
		s.UUID = h.uuid
	}
	return s
}

// saveSalvageable records the holes that are still wholly lost. It keeps the ranges of earlier rebuilds,
// whose lost refs may have been deleted with the streams that were marked.
func (r *run) saveSalvageable(c *chain) (err error) {
	key := lostrows.SalvageableKey(c.Chain)
	var ranges []lostrows.Salvageable
	if json.Unmarshal(r.state[key], &ranges) != nil { // most chains have none
		ranges = nil
	}
	ranges = slices.DeleteFunc(ranges, func(s lostrows.Salvageable) bool {
		expired := s.Next <= c.row.WatermarkSeq+1
		return expired || s.First == s.Next || c.recoveredAny(interval{s.First, s.Next})
	})
	lost := c.lost.merged()
	for _, saved := range c.lostSlots.Holes {
		h := hole{interval: interval{saved.First, saved.Next}, to: saved.To, uuid: saved.UUID}
		hasLostRows := lost.gaps(h.interval).size() < h.size()
		recorded := slices.ContainsFunc(ranges, func(s lostrows.Salvageable) bool { return s.Slot == h.to && s.Next == h.next })
		if hasLostRows && !recorded && !c.recoveredAny(h.interval) {
			ranges = append(ranges, c.salvageable(&h))
		}
	}
	if delete(r.state, key); len(ranges) > 0 {
		r.state[key], err = json.Marshal(ranges)
	}
	return err
}

func (c *chain) recoveredAny(in interval) bool {
	return slices.ContainsFunc(c.tracks, func(t *track) bool {
		return slices.ContainsFunc(t.within(in), func(p *piece) bool { return p.object != nil })
	})
}
