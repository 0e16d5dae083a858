package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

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
	inGap bool // it starts inside a gap, so Rows is only an upper bound
}

func (p *piece) rowsFrom(from segment.Seq, stored []byte) (rest remainder, _ error) {
	raw, err := segment.DecodeChunk(p.chunk(), stored)
	if err != nil {
		return rest, err
	}
	_, rest.Tally, err = segment.CutRows(raw, from, p.Last)
	if err != nil || !p.codec.HasGaps() {
		return rest, err
	}
	for ; len(raw) > 0; raw = raw[segment.FrameLen(raw):] { // CutRows has verified them
		f := segment.Frame{Payload: raw[segment.FrameHeaderBytes:segment.FrameLen(raw)]}
		if o, _ := f.Origin(); o.Gap && o.First < uint64(from) && uint64(from) <= o.Last {
			// Any seq of a gap can be a row. Its frame does not shrink, but the ref is not the whole chunk.
			rest.First, rest.Raw, rest.inGap = from, min(rest.Raw, p.raw-1), true
		}
	}
	return rest, nil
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
		if winner.codec.HasGaps() || loser.codec.HasGaps() { // cleaning moves sums between chunks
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
	ranks := t.rankCleaned()
	for {
		needed, endInGaps := t.choose(decoded, ranks)
		if len(needed) > 0 || !ranks.demote(endInGaps) {
			return needed
		}
	}
}

// choose is one attempt of cover. It also returns the objects whose chosen pieces end inside a gap of the next one.
func (t *track) choose(decoded map[cut]remainder, ranks cleanedRanks) (needed []cut, endInGaps []*object) {
	t.chosen = nil
	next, rest := t.live(), t.pieces
	var best, cleaned *piece
	usable := func(p *piece) bool { return !p.corrupt && p.Last >= next }
	consider := func(start segment.Seq) {
		for ; len(rest) > 0 && rest[0].First <= start; rest = rest[1:] {
			if usable(rest[0]) && (best == nil || prefer(rest[0], best) > 0) {
				best = rest[0]
			}
			p := rest[0]
			if rank, ok := ranks[p.object]; ok && usable(p) && p.First >= next && (cleaned == nil || rank > ranks[cleaned.object]) {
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
		overlaps := len(t.chosen) > 0
		if best.First < next && (overlaps || hasRival(best, rest)) {
			tally, ok := decoded[cut{best, next}]
			if !ok {
				tally.Tally = segment.Tally{First: next, Last: best.Last}
				if best.object != nil {
					needed = append(needed, cut{best, next})
				}
			}
			if consider(tally.First); overlaps && best.First < next && !ranks.replaces(cleaned, best) {
				part := *best
				part.Tally, part.deadRows, best = tally.Tally, 0, &part
				if tally.inGap {
					endInGaps = append(endInGaps, t.chosen[len(t.chosen)-1].object)
				}
			}
		}
		if ranks.replaces(cleaned, best) {
			rest, best = append([]*piece{best}, rest...), cleaned
		}
		t.chosen, next = append(t.chosen, best), best.Last+1
	}
	return needed, endInGaps
}

// cleanedRanks orders the objects in which a track has gaps. The highest is preferred.
type cleanedRanks map[*object]int64

// rankCleaned prefers the newest copy. That is only a first guess: the times come from different
// auditors' clocks, and revisions do not order the outputs of jobs that never committed.
func (t *track) rankCleaned() (objects cleanedRanks) {
	for _, p := range t.pieces {
		if p.codec.HasGaps() {
			if objects == nil {
				objects = cleanedRanks{}
			}
			objects[p.object] = p.object.created
		}
	}
	return objects
}

// demote gives cleaned objects the lowest rank, and reports whether that changed any.
func (r cleanedRanks) demote(objects []*object) (changed bool) {
	for _, o := range objects {
		if rank, ok := r[o]; ok && rank != math.MinInt64 {
			r[o], changed = math.MinInt64, true
		}
	}
	return changed
}

// replaces reports whether a piece of the preferred cleaned copy is used although another may reach further.
// The other could end inside a gap, whose rows cannot be counted from there.
func (r cleanedRanks) replaces(cleaned, best *piece) bool {
	return cleaned != nil && best.object != nil && best.object != cleaned.object && (!best.codec.HasGaps() || r[best.object] < r[cleaned.object])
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

func (r *run) decodeCuts(ctx context.Context, cuts []cut) error {
	o, start, last := cuts[0].object, cuts[0].offset, cuts[len(cuts)-1]
	for retried := false; len(cuts) > 0; retried = true {
		body, _, err := o.copies[0].ReadRange(ctx, o.key, start, last.offset+last.stored-start)
		if errors.Is(err, objstore.ErrNotFound) {
			return errVanished
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", o.key, err)
		}
		var failed []cut
		for _, c := range cuts {
			switch tally, err := c.rowsFrom(c.from, body[c.offset-start:][:c.stored]); {
			case err == nil:
				r.mu.Lock()
				r.cuts[c] = tally
				r.mu.Unlock()
			case retried:
				c.corrupt = true
				r.damaged(o.key, causeOf(err))
			default:
				failed = append(failed, c)
			}
		}
		cuts = failed
	}
	return nil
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
