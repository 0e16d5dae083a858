package rebuild

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// The journal has no trims of forgotten streams, but their rows can return to the bucket: by an
// upload that arrives late, or with a backup. The horizon alone cannot tell them from live rows.
// They are the rows below it that the newest listing of their range leaves out.

// maxReturnedNames keeps the warning of warnOfReturnedRows within the size of a state record.
const maxReturnedNames = 500

// startListing notes that a complete checkpoint or export follows, which lists all live rows again.
func (r *run) startListing() {
	for _, c := range r.chains {
		c.listed = nil
		for _, t := range c.tracks {
			t.outdated = len(t.spans)
		}
	}
}

// deleteForgotten deletes the rows of forgotten streams again.
func (r *run) deleteForgotten(context.Context) error {
	h := forgotten.Horizon{}
	for key, value := range r.state {
		if err := h.Add(key, value); err != nil {
			return err
		}
	}
	if r.forgotten = h.Lasts(); len(r.forgotten) > 0 {
		unlisted := map[*chain]intervals{}
		for _, c := range r.chains {
			unlisted[c] = r.unlisted(c)
		}
		for _, s := range r.streams {
			s.deleteForgotten(h.End(s.name), unlisted)
		}
	}
	r.warnOfReturnedRows(h)
	return nil
}

// warnOfReturnedRows names the streams that may have been deleted while some of their rows were lost, and
// that the catalog had forgotten or never had. Those rows are kept, because no trim says that they are dead.
func (r *run) warnOfReturnedRows(h forgotten.Horizon) {
	var names []string
	deletes := stranded.NewRestored(r.state)
	for name, s := range r.streams {
		first, found := s.firstReturnedRow()
		if !found {
			continue
		}
		if mayBeForgotten := first.Less(h.End(name)); mayBeForgotten || deletes.MayBeDeletedAfter(name, first.Epoch) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	listed := fmt.Sprintf("%q", names[:min(len(names), maxReturnedNames)])
	if len(names) > maxReturnedNames {
		rest := names[maxReturnedNames:]
		listed += fmt.Sprintf(" and %d more, which only that rebuild's report lists", len(rest))
		r.note("Deleted rows may also have returned in these streams: %q.", rest)
	}
	r.deletedMayReturn("Rows that an earlier rebuild did not find are readable again, and their streams may have been deleted while those rows were missing. " +
		"If you deleted any of these streams, delete those rows again: " + listed + ".")
}

// firstReturnedRow returns the first live row that an earlier rebuild did not find. It returns
// false if the journal lists an earlier row, because the stream was then not deleted.
func (s *stream) firstReturnedRow() (_ segment.Pos, found bool) {
	if !slices.ContainsFunc(s.tracks, func(t *track) bool { return t.chain.hadMissingSlots() }) {
		return segment.Pos{}, false
	}
	for _, t := range s.tracks {
		first := segment.Seq(math.MaxUint64)
		for _, p := range t.pieces {
			if p.Last >= t.live() && t.chain.wasMissing(interval{p.First, p.Last + 1}) {
				first, found = min(first, max(p.First, t.live())), true
			}
		}
		listsEarlierRow := func(in span) bool { return in.key != "" && in.first <= first && in.last >= t.live() }
		if slices.ContainsFunc(t.spans[t.outdated:], listsEarlierRow) {
			return segment.Pos{}, false
		}
		if found {
			return t.pos(first), true
		}
	}
	return segment.Pos{}, false
}

// unlisted returns the seqs whose live rows the journal may not list: it does not cover them, or
// an earlier rebuild did not find them.
func (r *run) unlisted(c *chain) intervals {
	all := interval{1, math.MaxUint64}
	if _, unverified := r.state[unverifiedKey(c.Chain)]; unverified {
		return intervals{all}
	}
	open := c.listed.merged().gaps(all)
	for _, t := range c.tracks {
		for _, s := range t.spans[t.outdated:] {
			if s.key == "" && s.accepted == nil {
				open = append(open, interval{s.first, s.last + 1})
			}
		}
	}
	return open.merged()
}

// deleteForgotten trims the stream's rows that precede every row that may be live.
func (s *stream) deleteForgotten(end segment.Pos, unlisted map[*chain]intervals) {
	onlyTrimRemains := s.hasOnlyForgottenTrim(end)
	keep := end
	var found []segment.Pos // the last rows of candidates
	var lastDead, lastForgotten segment.Pos
	for _, t := range s.tracks {
		judge := func(first, last segment.Seq, listed bool) {
			in := interval{max(first, t.live()), last + 1}
			switch {
			case last < t.live():
				lastDead = segment.Later(lastDead, t.pos(last))
			case !listed && unlisted[t.chain].gaps(in).size() == in.size():
				found = append(found, t.pos(last))
			case t.pos(in.first).Less(keep):
				keep = t.pos(in.first)
			}
		}
		for i := range t.spans {
			judge(t.spans[i].first, t.spans[i].last, i >= t.outdated)
		}
		for _, p := range t.pieces {
			judge(p.First, p.Last, false)
		}
	}
	for _, last := range found {
		switch {
		case !last.Less(keep):
			continue
		case keep == end: // the stream's true last row is unknown
			s.trim(segment.StreamTrim{LiveFrom: end, Deleted: true})
		default:
			s.trim(segment.StreamTrim{LiveFrom: last.Next(), Deleted: true})
		}
		lastForgotten = segment.Later(lastForgotten, last)
	}
	if s.last.Less(s.liveFrom) {
		lastDead = segment.Later(lastDead, s.last)
	}
	// Dead rows after the forgotten ones can belong to a later stream of this name.
	endsWithForgotten := lastForgotten != (segment.Pos{}) && !lastForgotten.Less(lastDead)
	if endsWithForgotten || onlyTrimRemains {
		s.forgottenTo = segment.Pos{Epoch: s.liveFrom.Epoch, Seq: s.liveFrom.Seq - 1}
	}
}

// hasOnlyForgottenTrim reports whether a record under trims/ has outlived its stream. The evidence is
// that the horizon has passed the trim, while the journal does not have the stream.
func (s *stream) hasOnlyForgottenTrim(horizon segment.Pos) bool {
	trimmed, journaled := s.liveFrom != segment.Pos{}, s.last != segment.Pos{}
	return trimmed && !journaled && !horizon.Less(s.liveFrom)
}

// hasOnlyForgottenRows reports whether a stream exists only because such rows have returned.
func (r *run) hasOnlyForgottenRows(name string) bool {
	s := r.streams[name]
	return s != nil && s.forgottenTo != (segment.Pos{}) && s.forgottenTo == s.last
}

// forgottenBefore bounds the seqs of a chain that forgotten streams may have had. Their slots were
// deleted first.
func (r *run) forgottenBefore(c *chain) segment.Seq {
	for other := range r.forgotten {
		if other.Epoch > c.Epoch {
			return c.start.next
		}
	}
	return r.forgotten[c.Chain] + 1
}
