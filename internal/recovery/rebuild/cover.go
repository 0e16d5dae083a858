package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// cutBytes bounds one read of chunks that must be decoded, and cutReads how many run at once.
	cutBytes = 16 << 20
	cutReads = 8
)

// cut is the rows of a piece from a seq on. Counting them takes the chunk's bytes.
type cut struct {
	*piece
	from segment.Seq
}

// remainder is the rows of a cut.
type remainder struct {
	segment.Tally
	split      segment.Gap // the gap that the cut starts inside, if any; Rows is then only an upper bound
	lastOffset int64       // the Kafka offset of the piece's last row if the cut starts there, or -1
}

func (p *piece) rowsFrom(from segment.Seq, stored []byte) (rest remainder, _ error) {
	raw, err := segment.DecodeChunk(p.chunk(), stored)
	if err != nil {
		return rest, err
	}
	frames, tally, err := segment.CutRows(raw, from, p.Last)
	if rest.Tally, rest.lastOffset = tally, -1; err == nil && from == p.Last {
		rest.lastOffset, err = offsetOf(frames)
	}
	if err != nil || !p.codec.HasGaps() {
		return rest, err
	}
	for ; len(raw) > 0; raw = raw[segment.FrameLen(raw):] { // CutRows has verified them
		f := segment.Frame{Payload: raw[segment.FrameHeaderBytes:segment.FrameLen(raw)]}
		if o, _ := f.Origin(); o.Gap && o.First < uint64(from) && uint64(from) <= o.Last {
			// Any seq of a gap can be a row. Its frame does not shrink, but the ref is not the whole chunk.
			rest.First, rest.Raw = from, min(rest.Raw, p.raw-1)
			_, rest.split, err = f.Gap()
		}
	}
	return rest, err
}

// offsetOf returns the Kafka offset of the only row of a frame, as a gap would record it.
func offsetOf(frame []byte) (int64, error) {
	gap, _, err := segment.CleanFrames(nil, frame, func(*segment.Row) bool { return true })
	if err != nil || len(gap) == 0 {
		return -1, err
	}
	f := segment.Frame{Payload: gap[segment.FrameHeaderBytes:]}
	_, g, err := f.Gap()
	return g.Offset, err
}

// cutter looks up the cuts that were decoded, and collects the others.
type cutter struct {
	decoded map[cut]remainder
	needed  []cut
}

// rows returns a guess until the cut is decoded.
func (c *cutter) rows(p *piece, from segment.Seq) remainder {
	rest, ok := c.decoded[cut{p, from}]
	if !ok {
		rest = remainder{Tally: segment.Tally{First: from, Last: p.Last}, lastOffset: -1}
		if p.object != nil {
			c.needed = append(c.needed, cut{p, from})
		}
	}
	return rest
}

// after returns the part of p that follows prev. If prev ends inside a gap, seqs do not show how many
// of the gap's rows are left, but offsets do: they are consecutive, and the same in every copy.
func (c *cutter) after(prev, p *piece) *piece {
	rest, part := c.rows(p, prev.Last+1), *p
	if g := rest.split; g.Rows > 0 && g.Offset >= 0 {
		if taken := c.rows(prev, prev.Last).lastOffset + 1 - g.Offset; taken > 0 && uint64(taken) < g.Rows {
			part.refFirst = max(g.Seq(uint64(taken)), rest.First)
			rest.Tally = c.rows(p, part.refFirst).Tally
			rest.First = prev.Last + 1
		}
	}
	part.Tally, part.deadRows = rest.Tally, 0
	return &part
}

// coverStreams chooses the pieces of every track. A track that needs chunks decoded is
// repeated after they have been read, together with those of all other tracks.
func (r *run) coverStreams(ctx context.Context) error {
	r.progress("Matching objects to streams", 0, 0)
	r.sortStreams()
	var pending []*track
	for _, s := range r.sorted {
		for _, t := range s.tracks {
			t.applyAcceptedLosses()
			slices.SortFunc(t.pieces, func(a, b *piece) int { return cmp.Or(cmp.Compare(a.First, b.First), prefer(b, a)) })
			r.dropConflicts(t)
			pending = append(pending, t)
		}
	}
	for len(pending) > 0 {
		var needed []cut
		pending = slices.DeleteFunc(pending, func(t *track) bool {
			cuts := t.cover(r.cuts)
			needed = append(needed, cuts...)
			return len(cuts) == 0
		})
		if err := each(ctx, min(r.Concurrency, cutReads), groupCuts(needed), r.decodeCuts); err != nil {
			return err
		}
	}
	return nil
}

// applyAcceptedLosses replaces the chunks that an operator declared lost.
func (t *track) applyAcceptedLosses() {
	for _, s := range t.spans {
		if s.accepted != nil {
			t.pieces = slices.DeleteFunc(t.pieces, func(p *piece) bool { return s.first <= p.Last && p.Last <= s.last })
			t.pieces = append(t.pieces, &piece{Tally: segment.Tally{First: s.first, Last: s.last, Rows: s.rows}, track: t, accepted: s.accepted})
		}
	}
}

// prefer is positive if a is the better piece: it reaches further, or was compacted later.
func prefer(a, b *piece) int {
	if a.Last != b.Last || a.object == nil || b.object == nil {
		return cmp.Compare(a.Last, b.Last)
	}
	x, y := a.object, b.object
	return cmp.Or(cmp.Compare(x.revision, y.revision), cmp.Compare(x.created, y.created), cmp.Compare(x.key, y.key))
}

// dropConflicts handles pieces with the same seqs and different rows. A slot is linked into
// its chain, so it is trusted over a compacted object.
func (r *run) dropConflicts(t *track) {
	for i := len(t.pieces) - 1; i > 0; i-- {
		winner, loser := t.pieces[i-1], t.pieces[i]
		if winner.First != loser.First || winner.Last != loser.Last || winner.RowSum == loser.RowSum || loser.Last < t.live() {
			continue
		}
		if winner.mayBeCleaned() || loser.mayBeCleaned() { // cleaning moves sums between chunks
			continue
		}
		if loser.object.slot != nil {
			winner, loser = loser, winner
		}
		t.pieces = slices.Replace(t.pieces, i-1, i+1, winner)
		loser.object.keep = true
		r.missing(t.chain, Missing{
			Stream: t.stream.name, First: loser.First, Last: loser.Last, Rows: loser.Rows, Key: loser.object.key,
			Reason: fmt.Sprintf("%s has different rows at these positions and is used instead; strandline inspect --rows prints both", winner.object.key),
		})
	}
}

// cover chooses disjoint pieces that hold every live row found. The choice is final if it
// returns no cuts to decode.
func (t *track) cover(decoded map[cut]remainder) []cut {
	t.chosen = nil
	next, rest, cuts := t.start(), t.pieces, cutter{decoded: decoded}
	var best, cleaned, prev *piece // prev is the last chosen piece, before it was cut
	cleanedEnds := t.cleanedObjects()
	usable := func(p *piece) bool { return !p.corrupt && p.Last >= next }
	consider := func(start segment.Seq) {
		for ; len(rest) > 0 && rest[0].First <= start; rest = rest[1:] {
			if usable(rest[0]) && (best == nil || prefer(rest[0], best) > 0) {
				best = rest[0]
			}
			if p := rest[0]; cleanedEnds[p.object] > 0 && usable(p) && p.First >= next && (cleaned == nil || p.object.created > cleaned.object.created) {
				cleaned = p
			}
		}
	}
	for len(rest) > 0 {
		best, cleaned = nil, nil
		if consider(max(next, rest[0].First)); best == nil {
			continue
		}
		// A piece that begins inside best is as good if no live row comes before it.
		if best.First < next && (prev != nil || hasRival(best, rest)) {
			consider(cuts.rows(best, next).First)
		}
		if replaces(cleaned, best) && !supersedes(best, cleaned.object, cleanedEnds[cleaned.object]) {
			rest, best = append([]*piece{best}, rest...), cleaned
		}
		chosen := best
		if prev != nil && best.First < next {
			chosen = cuts.after(prev, best)
		}
		t.chosen, prev, next = append(t.chosen, chosen), best, best.Last+1
	}
	return slices.Compact(cuts.needed)
}

// start is the seq from which the track needs pieces. A rewrite gives the rest of a trimmed gap its
// last seqs, so a cleaned piece can account for live rows that older copies have before it.
func (t *track) start() segment.Seq {
	start := t.live()
	for _, spans := range [][]span{t.spans, t.cutGaps} {
		for i := range spans {
			s := &spans[i]
			starts := func(p *piece) bool { return p.First == s.first && p.codec.HasGaps() && !p.corrupt }
			if s.first > start && s.follows(t.pos(t.live())) && slices.ContainsFunc(t.pieces, starts) {
				start = s.first
			}
		}
	}
	return start
}

// mayBeCleaned is false in a slot, whose gaps are the holes of an import.
func (p *piece) mayBeCleaned() bool { return p.codec.HasGaps() && p.object.slot == nil }

// cleanedObjects returns the objects in which the track has gaps, each with the track's last seq in it.
func (t *track) cleanedObjects() (ends map[*object]segment.Seq) {
	for _, p := range t.pieces {
		if p.mayBeCleaned() {
			if ends == nil {
				ends = map[*object]segment.Seq{}
			}
			ends[p.object] = p.Last
		}
	}
	for _, p := range t.pieces {
		if end, ok := ends[p.object]; ok {
			ends[p.object] = max(end, p.Last)
		}
	}
	return ends
}

// supersedes reports whether a cleaned piece is a later revision of an object's rows up to their end.
// That overrules the objects' times, which come from the clocks of different auditors.
func supersedes(p *piece, o *object, end segment.Seq) bool {
	return p.mayBeCleaned() && p.object.revision > o.revision && p.Last >= end
}

// replaces reports whether a piece of the newest cleaned copy is used although another may reach further.
// The other could end inside a gap, which does not record the seqs of the rows that are left.
func replaces(cleaned, best *piece) bool {
	return cleaned != nil && best.object != nil && best.object != cleaned.object && (!best.mayBeCleaned() || best.object.created < cleaned.object.created)
}

func hasRival(p *piece, rest []*piece) bool {
	for ; len(rest) > 0 && rest[0].First <= p.Last; rest = rest[1:] {
		if prefer(rest[0], p) > 0 {
			return true
		}
	}
	return false
}

// groupCuts puts cuts of one object together, so that they take one GET.
func groupCuts(cuts []cut) (groups [][]cut) {
	slices.SortFunc(cuts, func(a, b cut) int {
		return cmp.Or(cmp.Compare(a.object.key, b.object.key), cmp.Compare(a.offset, b.offset))
	})
	for len(cuts) > 0 {
		n := 1
		for n < len(cuts) && cuts[n].object == cuts[0].object && cuts[n].offset+cuts[n].stored-cuts[0].offset <= cutBytes {
			n++
		}
		groups, cuts = append(groups, cuts[:n]), cuts[n:]
	}
	return groups
}

// decodeCuts counts the rows of cuts in one object. A chunk is corrupt only if it is so in every copy.
func (r *run) decodeCuts(ctx context.Context, cuts []cut) error {
	o, start, last := cuts[0].object, cuts[0].offset, cuts[len(cuts)-1]
	var causes []error // for each of the remaining cuts
	err := objread.Any(ctx, o.copies, func(store *objstore.Store) error {
		return objread.Confirm(func() error {
			body, _, err := store.ReadRange(ctx, o.key, start, last.offset+last.stored-start)
			if err != nil {
				return err
			}
			cuts, causes = r.countCuts(cuts, body, start)
			if len(cuts) > 0 {
				return segment.ErrCorrupt
			}
			return nil
		})
	})
	switch {
	case objread.StateOf(err) == objread.Missing:
		return errVanished
	case objread.IsDamaged(err) && len(causes) > 0:
		for i, c := range cuts {
			c.corrupt = true
			r.damaged(o.key, causeOf(causes[i]))
		}
	case err != nil:
		return fmt.Errorf("read %s: %w", o.key, err)
	}
	return nil
}

// countCuts records the rows of each valid cut, given the object's bytes from start on.
func (r *run) countCuts(cuts []cut, body []byte, start int64) (failed []cut, causes []error) {
	for _, c := range cuts {
		tally, err := c.rowsFrom(c.from, body[c.offset-start:][:c.stored])
		if err != nil {
			failed, causes = append(failed, c), append(causes, err)
			continue
		}
		r.mu.Lock()
		r.cuts[c] = tally
		r.mu.Unlock()
	}
	return failed, causes
}

// index is that of the first chosen piece that ends at or after seq.
func (t *track) index(seq segment.Seq) int {
	return sort.Search(len(t.chosen), func(i int) bool { return t.chosen[i].Last >= seq })
}

// within returns the chosen pieces that overlap an interval.
func (t *track) within(in interval) []*piece {
	if in.size() == 0 {
		return nil
	}
	rest := t.chosen[t.index(in.first):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].First >= in.next })]
}
