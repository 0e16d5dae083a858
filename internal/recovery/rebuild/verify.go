package rebuild

import (
	"cmp"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// verify finds missing rows and marks them lost, so that a read fails instead of skipping them.
func (r *run) verify() {
	for _, c := range r.ordered {
		r.readFinding(c)
	}
	r.report.marked = r.findMarkedLosses()
	estimates := r.takeEstimates()
	for _, c := range r.ordered {
		if _, c.unverified = r.state[unverifiedKey(c.Chain)]; c.unverified {
			c.described = nil
		}
		c.described = append(c.described, c.inSlots...).merged()
		for _, t := range c.tracks {
			r.checkSpans(t)
		}
	}
	r.renewEstimates(estimates)
	r.checkCorruptKeys()
	r.sortStreams()
	var unverified, unknownTerms int
	packs := r.packsByChain()
	for _, c := range r.ordered {
		if !c.deriveTerms() {
			unknownTerms++
		}
		c.unverified = false
		if c.unverified = !r.checkCounts(c); c.unverified {
			unverified++
			r.checkCorruptPacks(c, packs[c.Chain])
		}
		r.checkHoles(c)
		r.markSuspects(c)
	}
	r.checkTips()
	r.omitRepeatedShardMarks()
	r.gatherCaveats()
	inheritsDoubt := slices.ContainsFunc(r.ordered, func(c *chain) bool { return new(c.inherited()).IsUnlocated() })
	r.report.lossesKnown = unverified == 0 && !r.caveats.Promoted && !inheritsDoubt
	r.report.Verified = r.report.lossesKnown && !r.report.Incomplete()
	if unverified > 0 {
		r.note("Completeness is unverified for %d of %s: rows were deleted there, and the bucket does not record how many, "+
			"so an object may be missing.", unverified, printable.Count(len(r.ordered), "shard"))
	}
	if unknownTerms > 0 {
		r.note("Old position tokens of %d of %s cannot be checked for forks and are rejected. Resume from EPOCH.SEQ instead.", unknownTerms, printable.Count(len(r.ordered), "shard"))
	}
}

// unverifiedKey marks a chain whose refs, and so its spans in later checkpoints, may be incomplete.
func unverifiedKey(c segment.Chain) string { return statetable.Rebuild + "unverified/" + c.String() }

// markLost adds a lost piece in a range that has no chosen one. m gives the details.
func (r *run) markLost(t *track, in interval, m Missing) {
	m.Stream, m.First, m.Last = t.stream.name, in.first, in.next-1
	lost := &piece{Tally: segment.Tally{First: m.First, Last: m.Last, Rows: m.Rows}, track: t}
	t.chosen = slices.Insert(t.chosen, t.index(in.first), lost)
	t.chain.lost = append(t.chain.lost, in)
	if o := r.objects[m.Key]; o != nil && !o.absent {
		o.keep, m.Reason = true, cmp.Or(m.Reason, "the object is corrupt")
	}
	m.Reason = cmp.Or(m.Reason, "no readable object holds these rows")
	r.missing(t.chain, m)
}

// checkSpans compares the chosen pieces with the rows that the stream is known to have had.
// Short spans come first, because they locate a loss more precisely.
func (r *run) checkSpans(t *track) {
	for _, p := range t.pieces {
		if p.corrupt {
			t.spans = append(t.spans, span{first: p.First, last: p.Last, rows: p.Rows, key: p.object.key})
		}
	}
	slices.Reverse(t.spans) // of equal ones, the newest has the most useful key
	newestFirst := slices.Clone(t.spans)
	slices.SortStableFunc(t.spans, func(a, b span) int { return cmp.Compare(a.last-a.first, b.last-b.first) })
	start := t.start()
	for i := range t.spans {
		s := &t.spans[i]
		if s.last < start || s.accepted != nil {
			continue
		}
		for _, gap := range t.gapsIn(s) {
			m := Missing{Key: r.lastHolder(s.key, gap, newestFirst)}
			if gap == (interval{s.first, s.last + 1}) {
				m.Rows = s.rows
			}
			r.markLost(t, gap, m)
		}
	}
}

// lastHolder returns the key of the object that last held a missing range. Compaction may have
// replaced the object that key names by a larger one.
func (r *run) lastHolder(key string, in interval, newestFirst []span) string {
	for i := range newestFirst {
		s := &newestFirst[i]
		if s.key == "" || s.first > in.first || s.last+1 < in.next {
			continue
		}
		if o := r.objects[s.key]; o == nil || len(o.pieces) == 0 {
			return s.key
		}
		break
	}
	return key
}

// gapsIn returns the parts of a span that may have live rows and have no piece. Seqs between
// pieces normally belong to other streams.
func (t *track) gapsIn(s *span) (gaps intervals) {
	in := interval{max(s.first, t.live()), s.last + 1}
	found := t.within(in)
	if len(found) == 0 {
		return intervals{in}
	}
	var rows uint64
	for _, p := range found {
		rows += p.Rows
	}
	counted := in.first == s.first // a trim inside the span leaves an unknown number of rows
	if s.rows == 0 || counted && rows == s.rows && found[0].First >= s.first && found[len(found)-1].Last == s.last {
		return nil
	}
	lacksRows := counted && rows < s.rows
	for i, p := range found {
		gap := interval{in.first, p.First}
		in.first = p.Last + 1
		switch {
		case gap.size() == 0, i > 0 && found[i-1].object == p.object:
		case len(t.chain.inSlots.gaps(gap)) == 0:
		case !lacksRows && t.inCopyOf(s, p):
		case t.follows(p, gap.first):
		default:
			gaps = append(gaps, gap)
		}
	}
	if in.size() > 0 {
		gaps = append(gaps, in)
	}
	return gaps
}

// inCopyOf reports whether the first row of a chosen piece is in the span's object or a later revision.
// Compaction copies every live row, so that object also has the span's rows before it. The piece itself
// can be from an older object, whose chunk reaches further.
func (t *track) inCopyOf(s *span, chosen *piece) bool {
	if chosen.object == nil {
		return false
	}
	revision := revisionOf(s.key)
	hasRow := func(p *piece) bool {
		if p.object == nil || p.corrupt || chosen.First < p.First || p.Last < chosen.First {
			return false
		}
		return p.object.key == s.key || p.object.revision > revision
	}
	return hasRow(chosen) || slices.ContainsFunc(t.pieces, hasRow)
}

// follows reports whether the row before a piece is known to be below seq.
func (t *track) follows(p *piece, seq segment.Seq) bool {
	return slices.ContainsFunc(t.spans, func(s span) bool { return s.first == p.First && s.follows(t.pos(seq)) })
}

// follows reports whether the row before the span is known to be below a position.
func (s *span) follows(at segment.Pos) bool { return s.prev != segment.Pos{} && s.prev.Less(at) }

func revisionOf(key string) int32 {
	switch k, err := segment.ParseKey(key); {
	case err != nil:
		return math.MaxInt32
	case k.Kind == segment.KeySlot:
		return -1
	default:
		return int32(k.Revision)
	}
}

// checkCorruptKeys uses the key of a corrupt stream object, which has the stream and its
// first row, where the journal does not describe that row.
func (r *run) checkCorruptKeys() {
	var keys []string
	for key, o := range r.objects {
		if o.corrupt && o.kind == catalog.RefStream {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	for _, key := range slices.Backward(keys) {
		k, err := segment.ParseKey(key)
		top := catalog.EpochIn(r.epochs, k.Chain.Epoch)
		if err != nil || k.Stream == "" || top == nil {
			continue
		}
		t := r.track(k.Stream, segment.Chain{Epoch: top.Epoch, Shard: segment.ShardOf(k.Stream, top.Shards)})
		unknown := t.chain.described.gaps(interval{k.First, t.chain.row.NextSeq})
		if len(unknown) == 0 || unknown[0].first != k.First || k.First < t.live() {
			continue
		}
		in := unknown[0]
		if found := t.within(in); len(found) > 0 {
			in.next = found[0].First
		}
		if in.size() > 0 {
			r.markEstimate(t, in, Missing{Key: key})
		}
	}
}

// checkTips finds each stream's last row, and reports it if it is known and was not found.
func (r *run) checkTips() {
	r.sortStreams()
	for _, s := range r.sorted {
		recorded := s.last
		for _, t := range s.tracks {
			in := interval{t.live(), recorded.Seq + 1}
			if n := len(t.chosen); n > 0 {
				in.first = t.chosen[n-1].Last + 1
				s.last = segment.Later(s.last, t.pos(in.first-1))
			}
			if t.chain.Epoch == recorded.Epoch && in.size() > 0 {
				r.markLost(t, in, Missing{})
			}
			s.last = segment.Later(s.last, t.lastDead())
		}
		if s.liveFrom.Seq > 1 && s.last.Next().Less(s.liveFrom) {
			s.last = segment.Pos{Epoch: s.liveFrom.Epoch, Seq: s.liveFrom.Seq - 1}
		}
	}
	// Some names occur only in void slots.
	r.sorted = slices.DeleteFunc(r.sorted, func(s *stream) bool { return s.last == segment.Pos{} })
}

// lastDead is the last deleted row that the track is known to have had before its chosen
// pieces, or an upper bound of it.
func (t *track) lastDead() (last segment.Pos) {
	end := t.live()
	if len(t.chosen) > 0 {
		end = min(end, t.chosen[0].First)
	}
	for _, s := range t.spans {
		if len(t.chosen) > 0 && s.first == t.chosen[0].First && s.prev.Epoch == t.chain.Epoch && s.prev.Seq < end {
			return s.prev
		}
		if s.first < end {
			last = segment.Later(last, t.pos(min(s.last, end-1)))
		}
	}
	for _, p := range t.pieces {
		if p.First < end {
			last = segment.Later(last, t.pos(min(p.Last, end-1)))
		}
	}
	return last
}
