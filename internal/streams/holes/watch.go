package holes

import (
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// Announce describes a hole from a seq on to a watcher, and returns the row that stands for that part.
// from must not be after the hole.
func Announce(w *records.Watcher, hole *segment.Gap, from segment.Seq) segment.Row {
	part := hole.Cut(from, hole.Last)
	w.Origin = records.Origin{
		First: uint64(part.First), Last: uint64(part.Last), Gap: true,
		Packed: records.Packed{Offset: part.Offset, Count: int(part.Rows)},
	}
	return segment.Row{Seq: part.First, Time: part.MaxTime}
}

// LastSeq returns the last seq that the row being yielded stands for. w may be nil.
func LastSeq(w *records.Watcher, row segment.Seq) segment.Seq {
	if w != nil && w.Gap {
		return segment.Seq(w.Last)
	}
	return row
}
