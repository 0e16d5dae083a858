package rebuild

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// estimatePrefix is for the state records of lost ranges whose bounds may not be rows of their
// stream. The journal would otherwise pass them to the next rebuild as facts.
const estimatePrefix = statetable.Rebuild + "estimate/"

// savedEstimate is the value of such a record.
type savedEstimate struct {
	Missing
	// DeletedBefore preserves the stream's deletion, because the catalog and its checkpoints
	// list a stream with a lost range as live.
	DeletedBefore *segment.Pos `json:"deleted_before,omitempty"`
}

// suspect is a range with missing rows of unknown streams.
type suspect struct {
	interval
	key     string // of the slot that held it, if known
	summary string // of that slot, if known
}

func possibleLoss(key string) Missing {
	return Missing{Key: key, Possible: true, Reason: "the shard's missing rows may belong to this stream"}
}

// markSuspects marks every stream of the shard that is not provably unaffected. That includes
// streams whose surviving rows are all in other epochs.
func (r *run) markSuspects(c *chain) {
	if len(c.suspects) == 0 {
		return
	}
	streams := slices.DeleteFunc(slices.Clone(r.sorted), func(s *stream) bool {
		return r.IgnorePossibleLoss || segment.CheckStream(s.name) != nil || segment.ShardOf(s.name, c.top.Shards) != c.Shard
	})
	for _, in := range c.suspects {
		var marked intervals
		for _, s := range streams {
			if !segment.SummaryExcludes(in.summary, s.name) {
				marked = append(marked, r.markUnaccounted(r.track(s.name, c.Chain), in.interval, possibleLoss(in.key))...)
			}
		}
		for _, rest := range marked.merged().gaps(in.interval) {
			r.markShard(c, rest, in.key)
		}
		r.markShard(c, in.interval, in.key) // the marked streams can be deleted
	}
}

// markShard records a loss in the shard's reserved stream, so that shard reads still fail there.
func (r *run) markShard(c *chain, in interval, key string) {
	r.markUnaccounted(r.track(segment.AuditStream(c.Shard), c.Chain), in, possibleLoss(key))
}

// omitRepeatedShardMarks removes the shards' marks from the report where it has those of streams.
func (r *run) omitRepeatedShardMarks() {
	isShardMark := func(m *Missing) bool { return m.Stream == segment.AuditStream(m.Shard) }
	marked := map[segment.Chain]intervals{}
	for i := range r.estimates {
		if m := &r.estimates[i]; m.Possible && !isShardMark(m) {
			marked[m.chain()] = append(marked[m.chain()], interval{m.First, m.Last + 1})
		}
	}
	for chain := range marked {
		marked[chain] = marked[chain].merged()
	}
	r.report.Missing = slices.DeleteFunc(r.report.Missing, func(m Missing) bool {
		return isShardMark(&m) && len(marked[m.chain()].gaps(interval{m.First, m.Last + 1})) == 0
	})
}

// markUnaccounted marks and returns the parts of a range in which the stream may lack live rows.
func (r *run) markUnaccounted(t *track, in interval, m Missing) (marked intervals) {
	in.first = max(in.first, t.live())
	var own intervals
	found := t.within(in)
	for i, p := range found {
		if i > 0 && p.object != nil && p.object == found[i-1].object {
			own[len(own)-1].next = p.Last + 1 // an object holds consecutive rows of a stream
		} else {
			own = append(own, interval{p.First, p.Last + 1})
		}
	}
	for _, gap := range own.gaps(in) {
		if open := t.chain.accounted().gaps(gap); len(open) > 0 {
			gap = interval{open[0].first, open[len(open)-1].next}
			part := m
			part.OpenEnded = (m.OpenEnded || t.chain.openEnded) && gap.next == t.chain.row.NextSeq
			r.markEstimate(t, gap, part)
			marked = append(marked, gap)
		}
	}
	return marked
}

// accounted returns seqs whose rows are known: those of existing slots, the ends of each piece,
// and every run of overlapping pieces whose rows add up to its length.
func (c *chain) accounted() intervals {
	if c.knownRows != nil {
		return c.knownRows
	}
	var pieces []*piece
	for _, t := range c.tracks {
		pieces = append(pieces, t.chosen...)
		if n := len(t.chosen); n > 0 && t.chosen[0].codec.HasGaps() && t.live() > 1 { // after a trim inside a gap, only its end is exact
			pieces[len(pieces)-n] = &piece{Tally: segment.Tally{First: t.chosen[0].Last, Last: t.chosen[0].Last, Rows: 1}}
		}
	}
	pieces = slices.DeleteFunc(pieces, func(p *piece) bool { return p.Rows == 0 })
	slices.SortFunc(pieces, func(a, b *piece) int { return cmp.Compare(a.First, b.First) })
	all := append(intervals{}, c.inSlots...)
	var group interval
	var rows uint64
	for _, p := range pieces {
		if p.First >= group.next {
			group.first, rows = p.First, 0
		}
		group.next, rows = max(group.next, p.Last+1), rows+p.Rows
		if in := (interval{p.First, p.Last + 1}); p.Rows == in.size() {
			all = append(all, in)
		} else {
			all = append(all, interval{p.First, p.First + 1}, interval{p.Last, p.Last + 1})
		}
		if rows == group.size() {
			all = append(all, group)
		}
	}
	c.knownRows = all.merged()
	return c.knownRows
}

func (r *run) markEstimate(t *track, in interval, m Missing) {
	r.markLost(t, in, m)
	r.estimates = append(r.estimates, r.report.Missing[len(r.report.Missing)-1])
}

// saveEstimates adds this run's estimates to the state records.
func (r *run) saveEstimates() error {
	for i := range r.estimates {
		saved := savedEstimate{Missing: r.estimates[i]}
		if s := r.stream(saved.Stream); s.removed {
			saved.DeletedBefore = &s.liveFrom
		}
		value, err := json.Marshal(&saved)
		if err != nil {
			return err
		}
		r.state[fmt.Sprintf("%s%010d", estimatePrefix, i)] = value
	}
	return nil
}

// takeEstimates returns the previous rebuild's estimates, and removes the spans, links and
// stream tips that came from them.
func (r *run) takeEstimates() (estimates []Missing) {
	rowsBefore := map[*stream]map[segment.Pos]segment.Pos{}
	for _, key := range slices.Sorted(maps.Keys(r.state)) {
		var m savedEstimate
		if !strings.HasPrefix(key, estimatePrefix) || json.Unmarshal(r.state[key], &m) != nil {
			continue
		}
		delete(r.state, key)
		t := r.trackOf(&m.Missing)
		if m.DeletedBefore != nil && *m.DeletedBefore == t.stream.liveFrom {
			t.stream.removed = true
		}
		estimates = append(estimates, m.Missing)
		rowBefore := t.removeEstimate(m.Last)
		if m.Last < t.live() {
			continue
		}
		if t.stream.last == t.pos(m.Last) {
			t.stream.last = segment.Pos{}
		}
		if rowsBefore[t.stream] == nil {
			rowsBefore[t.stream] = map[segment.Pos]segment.Pos{}
		}
		rowsBefore[t.stream][t.pos(m.Last)] = rowBefore
	}
	for s, rowBefore := range rowsBefore {
		s.unlinkEstimates(rowBefore)
	}
	return estimates
}

// removeEstimate removes the spans of the estimate that ends at last, and returns the row before it.
func (t *track) removeEstimate(last segment.Seq) (rowBefore segment.Pos) {
	isEstimate := func(s span) bool { return s.rows == 0 && s.last == last }
	for _, s := range t.spans {
		if isEstimate(s) && s.prev.Less(t.pos(last)) {
			rowBefore = s.prev
		}
	}
	t.spans = slices.DeleteFunc(t.spans, isEstimate)
	return rowBefore
}

// unlinkEstimates links each span that follows an estimate in an earlier epoch to the row before that
// estimate. Otherwise a read would fail at a row that the stream may never have had. rowBefore has
// that row for the last position of each estimate.
func (s *stream) unlinkEstimates(rowBefore map[segment.Pos]segment.Pos) {
	for _, t := range s.tracks {
		for i := range t.spans {
			prev := &t.spans[i].prev
			for prev.Epoch < t.chain.Epoch {
				earlier, estimated := rowBefore[*prev]
				if !estimated {
					break
				}
				*prev = earlier
			}
		}
	}
}

// renewEstimates marks earlier estimates again, except where the rows have been restored.
func (r *run) renewEstimates(estimates []Missing) {
	var possible []Missing
	for _, m := range estimates {
		if o := r.objects[m.Key]; o != nil && o.kind == catalog.RefPack && len(o.pieces) > 0 {
			continue // the pack was put back; with deleted rows, counting cannot show that
		}
		t := r.trackOf(&m)
		t.chain.openEnded = t.chain.openEnded || m.OpenEnded && m.Last+1 == t.chain.row.NextSeq
		if !m.Possible || !r.IgnorePossibleLoss {
			r.markUnaccounted(t, interval{m.First, m.Last + 1}, m)
		}
		if m.Possible {
			possible = append(possible, m)
		}
	}
	for _, m := range possible { // last, so that the shard's own marks keep their bounds
		r.markShard(r.chain(m.chain()), interval{m.First, m.Last + 1}, m.Key)
	}
}

func (r *run) trackOf(m *Missing) *track {
	return r.track(m.Stream, m.chain())
}
