package forgotten

import (
	"cmp"
	"crypto/sha256"
	"strings"

	"github.com/strandline/strandline/segment"
)

// A reader of a prefix needs to know whether a stream that it never saw may have had that prefix.
// Each chain therefore has a record of the streams that were forgotten without a purge.

// cell is a level and one byte of the hash of a name's start at that level, so a chain has at most 1,025.
type cell uint16

func prefixesKey(c segment.Chain) string { return Prefix + "prefixes/" + c.String() }

// cellsOf returns the cells of all names that start with a text. The levels are the empty start,
// the first byte, the first four bytes, and the first one and two elements of a path.
func cellsOf(text string) []cell {
	first := strings.IndexByte(text, '/') + 1
	second := 0
	if i := strings.IndexByte(text[first:], '/'); i >= 0 {
		second = first + i + 1
	}
	cells := []cell{0}
	for level, length := range []int{1, 4, first, second} {
		if length > 0 && length <= len(text) {
			cells = append(cells, cell(level+1)<<8|cell(sha256.Sum256([]byte(text[:length]))[0]))
		}
	}
	return cells
}

func (m *mark) lastUntraced() segment.Seq { return *cmp.Or(m.Untraced, &m.Last) }

func (m *mark) addPrefixes(name string, last segment.Seq) {
	if m.Prefixes == nil {
		m.Prefixes = map[cell]segment.Seq{}
	}
	for _, c := range cellsOf(name) {
		m.Prefixes[c] = max(m.Prefixes[c], last)
	}
}

// lastUnpurged bounds the last rows of the unpurged streams with some cells, given a mark of the summary.
func (h Horizon) lastUnpurged(summary *mark, cells []cell) segment.Seq {
	last := summary.lastUntraced()
	for _, m := range h[prefixesKey(summary.Chain)] {
		inAll := summary.Last
		for _, c := range cells {
			inAll = min(inAll, m.Prefixes[c])
		}
		last = max(last, inAll)
	}
	return last
}

// UnpurgedLasts is Lasts for the streams that may have had a prefix and were not purged. It needs the whole horizon.
func (h Horizon) UnpurgedLasts(prefix string) map[segment.Chain]segment.Seq {
	lasts, cells := map[segment.Chain]segment.Seq{}, cellsOf(prefix)
	for _, m := range h[summaryKey] {
		if last := h.lastUnpurged(&m, cells); last > lasts[m.Chain] {
			lasts[m.Chain] = last
		}
	}
	return lasts
}

// UnpurgedEnd is End for the streams that were not purged. It needs the whole horizon.
func (h Horizon) UnpurgedEnd(name string) segment.Pos {
	var marks []mark
	cells := cellsOf(name)
	for _, m := range h[summaryKey] {
		if m.has(name) {
			m.Last = h.lastUnpurged(&m, cells)
			marks = append(marks, m)
		}
	}
	return endOf(marks, name)
}
