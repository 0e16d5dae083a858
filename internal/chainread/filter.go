package chainread

import (
	"context"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// A filtered read or follow is the unfiltered one, less the rows that do not match. So it reports the
// same trims, losses and forks, and stops at the same open transactions. Other writers never get the filter.

// passedEvery is how many rows in a row are omitted between two reports of progress.
const passedEvery = 4096

// Filter selects rows by their content. Limits and tails count only the rows that match.
type Filter struct {
	// NewMatch returns a test for one goroutine. partition means that the row is of a topic's partition.
	NewMatch func() func(row *segment.Row, partition bool) bool
	// Passed, if set, receives the last omitted row while no later one has been delivered: periodically, at
	// the end of a read, and whenever a follower has caught up. A caller resumes after it, because the rows
	// since its last match may have expired by then. A read with a Cursor reports positions instead.
	Passed func(last segment.Token)
}

// RowFilter applies a Filter in one goroutine.
type RowFilter struct {
	reader *Reader
	match  func(*segment.Row, bool) bool
	passed func(segment.Token) // may be nil

	// The stream of the last row with attributes.
	stream    string
	partition bool

	omitted int           // rows since the last match or report
	last    segment.Token // the last of them
}

// NewRowFilter returns nil for a nil Filter.
func (r *Reader) NewRowFilter(f *Filter) *RowFilter {
	if f == nil {
		return nil
	}
	return &RowFilter{reader: r, match: f.NewMatch(), passed: f.Passed}
}

// Keeps tests a row that is in the history of a term.
func (f *RowFilter) Keeps(ctx context.Context, row *coldload.ShardRow, term segment.Term) (bool, error) {
	hasAttributes := len(row.Txn) > 0 && topic.Marked(row.Txn)
	if hasAttributes && row.Stream != f.stream {
		partition, err := f.reader.IsPartition(ctx, row.Stream)
		if err != nil {
			return false, err
		}
		f.stream, f.partition = row.Stream, partition
	}
	if f.match(&row.Row, hasAttributes && f.partition) {
		f.omitted = 0
		return true, nil
	}
	f.omitted++
	f.last = segment.Token{Epoch: row.Epoch, Term: term, Seq: row.Seq}
	return false, nil
}

// ReportDue reports whether many rows were omitted since the last match or report.
func (f *RowFilter) ReportDue() bool { return f.omitted >= passedEvery }

// Report calls Filter.Passed if the last row was omitted. A nil filter does nothing.
func (f *RowFilter) Report() {
	if f == nil {
		return
	}
	if f.omitted > 0 && f.passed != nil {
		f.passed(f.last)
	}
	f.omitted = 0
}
