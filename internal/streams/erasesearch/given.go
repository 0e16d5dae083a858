package erasesearch

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// givenRows is the rows of one stream that a request names, by position or by offset. It must see
// the stream's rows in order.
type givenRows struct {
	positions []segment.Pos // sorted; those that are still to come
	offsets   []int64       // likewise

	nextOffset int64
	lastSeen   segment.Pos
	partition  string

	missedPositions []segment.Pos
	missedOffsets   []offsetGap
}

// offsetGap is given offsets that would be between two consecutive readable rows.
type offsetGap struct {
	after, before segment.Pos // zero if there is no such row
	start         int64       // the offset that follows the first row's
	offsets       []int64
}

// givenRowsOf returns nil if the request names no row of a stream.
func (q *Search) givenRowsOf(stream string) *givenRows {
	g := &givenRows{positions: slices.Clone(q.Positions), offsets: slices.Clone(q.Offsets[stream])}
	if g.done() {
		return nil
	}
	slices.SortFunc(g.positions, segment.Pos.Compare)
	slices.Sort(g.offsets)
	g.positions, g.offsets = slices.Compact(g.positions), slices.Compact(g.offsets)
	g.partition = stream[strings.LastIndexByte(stream, '/')+1:]
	return g
}

func (g *givenRows) done() bool { return len(g.positions)+len(g.offsets) == 0 }

// has reports whether a row is one of them.
func (g *givenRows) has(at segment.Pos, row *segment.Row) bool {
	for len(g.positions) > 0 && g.positions[0].Less(at) {
		g.missedPositions, g.positions = append(g.missedPositions, g.positions[0]), g.positions[1:]
	}
	if len(g.positions) > 0 && g.positions[0] == at {
		g.positions = g.positions[1:]
		return true
	}
	if len(g.offsets) == 0 {
		return false
	}
	offset := g.nextOffset // that of a row without attributes
	if record, numbered := topic.FromRow(*row); numbered {
		offset = record.Offset
	}
	passed, _ := slices.BinarySearch(g.offsets, offset)
	g.missOffsets(passed, at)
	g.nextOffset, g.lastSeen = offset+1, at
	if len(g.offsets) == 0 || g.offsets[0] != offset {
		return false
	}
	g.offsets = g.offsets[1:]
	return true
}

// missOffsets gives up on the next n offsets, which would precede a row.
func (g *givenRows) missOffsets(n int, before segment.Pos) {
	if n > 0 {
		g.missedOffsets = append(g.missedOffsets, offsetGap{after: g.lastSeen, before: before, start: g.nextOffset, offsets: g.offsets[:n]})
		g.offsets = g.offsets[n:]
	}
}

// absentRows is what explains why a stream has no readable row at a position. The zero value explains nothing.
type absentRows struct {
	erased    rowSet
	deleted   map[segment.Epoch]segment.Seq // the last trimmed or expired seq of each epoch that has one
	compacted bool
	last      segment.Pos
	unchecked []Unchecked
}

func (sel *selectedStreams) absentRowsOf(st *searchedStream, masks map[segment.Chain]*erasure.Mask, sample []Unchecked) *absentRows {
	a := &absentRows{deleted: map[segment.Epoch]segment.Seq{}, compacted: st.compacted, last: st.Last}
	for i := range sel.epochs {
		c := sel.chainOf(st.Name, sel.epochs[i].Epoch)
		a.erased.addSeqs(c.Epoch, masks[c].Of(st.Name))
		deleted := sel.chains[c].WatermarkSeq
		if c.Epoch < st.LiveFrom.Epoch {
			deleted = max(sel.chains[c].NextSeq, 1) - 1
		} else if c.Epoch == st.LiveFrom.Epoch {
			deleted = max(deleted, max(st.LiveFrom.Seq, 1)-1)
		}
		if deleted > 0 {
			a.deleted[c.Epoch] = deleted
		}
	}
	for _, u := range sample {
		if u.Stream == st.Name && !st.uncertain.has(u.First) {
			a.unchecked = append(a.unchecked, u)
		}
	}
	return a
}

func (a *absentRows) explainsPosition(at segment.Pos) bool {
	if a.last.Less(at) {
		return false
	}
	damaged := slices.ContainsFunc(a.unchecked, func(u Unchecked) bool { return !at.Less(u.First) && !u.Last.Less(at) })
	return a.erased.has(at) || at.Seq <= a.deleted[at.Epoch] || a.compacted || damaged
}

// explainedOffsets returns the offset before which those of a gap can have named records.
func (a *absentRows) explainedOffsets(gap *offsetGap) (end int64) {
	startIsDeleted := gap.after == segment.Pos{} && len(a.deleted) > 0
	if startIsDeleted || len(a.unchecked) > 0 {
		return math.MaxInt64
	}
	erased := int64(a.erased.countBetween(gap.after, gap.before)) //nolint:gosec // counts are far below
	if isTail := gap.before == (segment.Pos{}); isTail {
		return gap.start + erased
	}
	if erased > 0 || a.compacted {
		return math.MaxInt64
	}
	return gap.start
}

// report adds the rows that were not seen.
func (g *givenRows) report(f *Findings, absent *absentRows) {
	for _, at := range slices.Concat(g.missedPositions, g.positions) {
		f.addMissing(at.String(), absent.explainsPosition(at))
	}
	g.missOffsets(len(g.offsets), segment.Pos{})
	for i := range g.missedOffsets {
		end := absent.explainedOffsets(&g.missedOffsets[i])
		for _, offset := range g.missedOffsets[i].offsets {
			f.addMissing(fmt.Sprintf("%s:%d", g.partition, offset), offset < end)
		}
	}
}

// reportMissing includes the offsets of partitions that have never had a row.
func (x *Searcher) reportMissing(ctx context.Context, sel *selectedStreams, f *Findings) error {
	if len(sel.query.Positions)+len(sel.query.Offsets) == 0 {
		return nil
	}
	masks, err := x.masksOf(ctx, sel)
	if err != nil {
		return err
	}
	for _, st := range sel.streams {
		if st.given != nil {
			st.given.report(f, sel.absentRowsOf(st, masks, f.Sample))
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(sel.query.Offsets)) {
		if sel.byName[stream] == nil {
			sel.query.givenRowsOf(stream).report(f, &absentRows{})
		}
	}
	return nil
}
