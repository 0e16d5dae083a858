package broker

import (
	"context"
	"iter"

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
	// since its last match may have expired by then. It is not called by FollowPrefix, which sends positions.
	Passed func(last segment.Token)
}

// rowFilter applies a Filter in one goroutine.
type rowFilter struct {
	broker *Broker
	match  func(*segment.Row, bool) bool
	passed func(segment.Token) // may be nil

	// The stream of the last row with attributes.
	stream    string
	partition bool

	omitted int           // rows since the last match or report
	last    segment.Token // the last of them
}

// newRowFilter returns nil for a nil Filter.
func (b *Broker) newRowFilter(f *Filter) *rowFilter {
	if f == nil {
		return nil
	}
	return &rowFilter{broker: b, match: f.NewMatch(), passed: f.Passed}
}

// keeps tests a row that is in the history of a term.
func (f *rowFilter) keeps(ctx context.Context, row *coldload.ShardRow, term segment.Term) (bool, error) {
	hasAttributes := len(row.Txn) > 0 && topic.Marked(row.Txn)
	if hasAttributes && row.Stream != f.stream {
		partition, err := f.broker.isPartition(ctx, row.Stream)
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

func (f *rowFilter) reportDue() bool { return f.omitted >= passedEvery }

// report calls Filter.Passed if the last row was omitted.
func (f *rowFilter) report() {
	if f.omitted > 0 && f.passed != nil {
		f.passed(f.last)
	}
	f.omitted = 0
}

// filterRows yields the matching rows of a read, up to a limit unless that is 0.
func (b *Broker) filterRows(ctx context.Context, filter *Filter, limit int, rows iter.Seq2[Row, error]) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		f, matches := b.newRowFilter(filter), 0
		var row Row // a variable in the loop would be allocated for each row
		var err error
		for row, err = range rows {
			var keep bool
			if err == nil {
				keep, err = f.keeps(ctx, &row.ShardRow, row.Term)
			}
			switch {
			case err != nil:
				f.report()
				yield(Row{}, err)
				return
			case keep:
				if matches++; !yield(row, nil) || matches == limit {
					return
				}
			case f.reportDue():
				f.report()
			}
		}
		f.report()
	}
}

// unfiltered returns the range in which a filtered read looks for matches.
func (r Range) unfiltered() Range {
	r.Filter, r.Limit, r.Borrow = nil, 0, true
	return r
}
