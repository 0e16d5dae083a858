package rebuild

import (
	"fmt"
	"slices"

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
		if !slices.ContainsFunc(c.holes, func(h hole) bool { return h.first <= in.first && in.next <= h.next }) {
			in.first, decided = max(in.first, intact), decided && intact == 1
		}
		if intact == 1 && len(unknown) == 1 { // count the whole chain, which no piece can cross
			r.reportShortfall(c, in, found, whole)
		} else {
			r.reportShortfall(c, in, found, in)
		}
	}
	return decided && len(c.lost) > 0 || !c.unverified
}

// undeletedFrom is the seq from which no row of the chain was deleted.
func (r *run) undeletedFrom(c *chain) segment.Seq {
	from := c.row.WatermarkSeq + 1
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

// reportShortfall reports the rows missing from in, given that counted has no deleted ones.
func (r *run) reportShortfall(c *chain, in interval, found intervals, counted interval) {
	rows, _ := c.count(counted)
	gaps := found.gaps(in)
	if rows+gaps.size() < counted.size() && len(c.lost) == 0 {
		// They are interleaved with rows that were found.
		r.reportUnattributed(c, in, counted.size()-rows)
		return
	}
	for _, gap := range gaps {
		r.reportUnattributed(c, gap, gap.size())
	}
}

// reportUnattributed reports rows of unknown streams. A stream is marked if it is the shard's
// only one, or if a read would otherwise pass over the range and continue.
func (r *run) reportUnattributed(c *chain, in interval, rows uint64) {
	var key string
	for _, h := range c.holes {
		if h.first < in.next && in.first < h.next {
			key = segment.SlotKey(c.Chain, h.from)
		}
	}
	c.lost = append(c.lost, in)
	r.missing(c, Missing{First: in.first, Last: in.next - 1, Rows: rows, Key: key, Reason: "the bucket does not record which streams had these rows" + c.candidates()})
	tracks := c.userTracks()
	for _, t := range tracks {
		live := interval{max(in.first, t.live()), in.next}
		i := t.index(live.first)
		if live.size() > 0 && len(t.within(live)) == 0 && (len(tracks) == 1 || i > 0 && i < len(t.chosen)) {
			r.markLost(t, live, Missing{Key: key, Reason: "the shard's missing rows may belong to this stream"})
		}
	}
}

func (c *chain) userTracks() []*track {
	return slices.DeleteFunc(slices.Clone(c.tracks), func(t *track) bool { return segment.CheckStream(t.stream.name) != nil })
}

// candidates names the chain's known streams, if they are few.
func (c *chain) candidates() string {
	const few = 20
	var names []string
	for _, t := range c.userTracks() {
		names = append(names, t.stream.name)
	}
	if len(names) == 0 || len(names) > few {
		return ""
	}
	slices.Sort(names)
	return fmt.Sprintf(" (known streams of this shard: %q)", names)
}

// checkHoles completes the rows of unreadable slots. A returning writer directory is
// compared with them: First to Next are the seqs of which it has the only copy.
func (r *run) checkHoles(c *chain) {
	lost := c.lost.merged()
	for _, h := range c.holes {
		row := &c.history[h.to-c.row.Trimmed].SlotRow
		last := h.size() == 0 && c.row.Rebuilt() && h.to == c.row.AbsorbedEnd-2 && c.slots[h.to] != nil
		switch {
		case last:
			r.missing(c, Missing{First: h.first, Key: c.slots[h.to].key, Reason: "the shard's last slot is corrupt, and nothing else records its rows" + c.candidates()})
		case h.size() == 0:
			continue
		case lost.gaps(h.interval).size() == h.size(): // its rows are elsewhere
			row.First, row.Next, row.UUID = h.next, h.next, h.uuid
			continue
		case !c.recoveredAny(h.interval):
			row.First, row.Next = h.first, h.next
		}
		for id := h.from; id <= h.to; id++ {
			if o := c.slots[id]; o != nil && o.corrupt {
				o.keep = true
			}
		}
	}
}

func (c *chain) recoveredAny(in interval) bool {
	return slices.ContainsFunc(c.tracks, func(t *track) bool {
		return slices.ContainsFunc(t.within(in), func(p *piece) bool { return p.object != nil })
	})
}
