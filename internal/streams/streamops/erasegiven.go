package streamops

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// givenRows is the rows of one stream that a request names, by position or by offset. It must see
// the stream's rows in order.
type givenRows struct {
	positions []segment.Pos // sorted; those that are still to come
	offsets   []int64       // likewise

	nextOffset int64
	missing    Findings
	partition  string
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
		g.missPosition()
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
	g.nextOffset = offset + 1
	for len(g.offsets) > 0 && g.offsets[0] < offset {
		g.missOffset()
	}
	if len(g.offsets) == 0 || g.offsets[0] != offset {
		return false
	}
	g.offsets = g.offsets[1:]
	return true
}

func (g *givenRows) missPosition() {
	g.missing.addMissing(g.positions[0].String())
	g.positions = g.positions[1:]
}

func (g *givenRows) missOffset() {
	g.missing.addMissing(fmt.Sprintf("%s:%d", g.partition, g.offsets[0]))
	g.offsets = g.offsets[1:]
}

// report adds the rows that were not seen.
func (g *givenRows) report(f *Findings) {
	for len(g.positions) > 0 {
		g.missPosition()
	}
	for len(g.offsets) > 0 {
		g.missOffset()
	}
	for _, position := range g.missing.MissingSample {
		f.addMissing(position)
	}
	f.Missing += g.missing.Missing - uint64(len(g.missing.MissingSample))
}

// reportMissing includes the offsets of partitions that have never had a row.
func (sel *eraseSelection) reportMissing(f *Findings) {
	for _, st := range sel.streams {
		if st.given != nil {
			st.given.report(f)
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(sel.query.Offsets)) {
		if sel.byName[stream] == nil {
			sel.query.givenRowsOf(stream).report(f)
		}
	}
}
