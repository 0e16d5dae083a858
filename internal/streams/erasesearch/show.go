package erasesearch

import (
	"cmp"
	"context"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/segment"
)

// FoundRow is a row that an erasure would delete, or an uncertain one. It is valid until the next row.
type FoundRow struct {
	Stream    string
	Partition bool
	At        segment.Pos
	Row       *segment.Row
	// Superseded means that it is deleted as an older value of a compacted key.
	Superseded bool
	// Doubt is set if the row is uncertain, and would be kept.
	Doubt string
}

// EachFound reads the rows of a search again, stream by stream and in order. It omits those that no
// read returns, such as deleted rows that are still stored.
func (x *Searcher) EachFound(ctx context.Context, f *Found, visit func(*FoundRow) error) error {
	s, err := x.newRowSearch(f.selection)
	if err != nil {
		return err
	}
	for _, st := range s.streams {
		if err := s.lanes[0].eachFound(ctx, st, visit); err != nil {
			return err
		}
	}
	return nil
}

func (l *searchLane) eachFound(ctx context.Context, st *searchedStream, visit func(*FoundRow) error) error {
	found := st.matched.with(&st.superseded).with(&st.uncertain)
	if found.count() == 0 {
		return nil
	}
	var failed error
	read := streamRange{stream: st.Name, from: found.first(), to: found.end(), damaged: func(Unchecked) {}} // the search has reported it
	err := l.readStream(ctx, read, func(row *chainread.Row) bool {
		if !found.has(row.Pos()) {
			return true
		}
		r := FoundRow{Stream: st.Name, Partition: st.isPartition(), At: row.Pos(), Row: &row.Row}
		switch {
		case st.matched.has(r.At):
		case st.superseded.has(r.At):
			r.Superseded = true
		default:
			r.Doubt = cmp.Or(l.match(r.Row, r.Partition).Doubt, "it could not be decoded during the search")
		}
		failed = visit(&r)
		return failed == nil
	})
	return cmp.Or(failed, err)
}
