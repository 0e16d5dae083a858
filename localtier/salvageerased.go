package localtier

import (
	"slices"

	"github.com/strandline/strandline/segment"
)

// withoutErased removes the rows of a frame that were erased from the log (I17). Only a row before the
// fork can have been: it was published, and its slot was lost later. Later positions belong to other rows.
func (f *salvageFilter) withoutErased(frame *leftFrame, rows []segment.Row) []segment.Row {
	erased := f.mask.Of(frame.Stream)
	if !erased.Overlaps(frame.First, min(frame.Last(), f.fork.Seq-1)) {
		return rows
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row segment.Row) bool { return row.Seq < f.fork.Seq && erased.Has(row.Seq) })
}
