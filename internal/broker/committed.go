package broker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// ErrOpenTransaction means that a read could not reach the last position that it named.
var ErrOpenTransaction = errors.New("a Kafka transaction is still open")

// errReread means that a row's abort may have been cleaned up and forgotten since the row was read.
var errReread = errors.New("the row must be read again")

// minRefill is the fewest rows that a limited read requests after aborted rows have used up its limit.
const minRefill = 256

// rowTag is a row's Kafka transaction. The zero value is none.
type rowTag struct {
	number    txn.Number
	committed bool // before the row was read
}

// tagOf takes a view from before the row was read.
func tagOf(row *coldload.ShardRow, before *txn.View) rowTag {
	n := txn.Number(records.TransactionIn(row.Txn))
	if n == 0 {
		return rowTag{}
	}
	return rowTag{n, before.Of(n) == txn.Committed}
}

// commitFilter decides which rows a session's reads return. The layers below it, and StreamView, return all.
type commitFilter struct {
	broker *Broker

	// The latest outcome, which usually covers the next row too.
	stream string
	number txn.Number
	ended  txn.Outcome

	// The latest call of rows sets these.
	open    txn.Number // the transaction that it stopped at, or 0
	openAt  segment.Pos
	skipped segment.Token // the last aborted row
}

func mayBePartition(stream string) bool { return topic.PrefixOf(stream) != "" }

// isPartition tells rows with attributes from those whose own transaction ID only looks like them.
func (b *Broker) isPartition(ctx context.Context, stream string) (bool, error) {
	if !mayBePartition(stream) {
		return false, nil
	}
	prefix, err := b.TopicPrefix(ctx)
	return prefix.Has(stream), err
}

// outcome returns txn.Open with any error, which may be errReread.
func (f *commitFilter) outcome(ctx context.Context, stream string, tag rowTag) (txn.Outcome, error) {
	n := tag.number
	if n == 0 {
		return txn.Committed, nil
	}
	if n == f.number && stream == f.stream && f.ended != txn.Open {
		return f.ended, nil
	}
	outcome := txn.Committed
	partition, err := f.broker.isPartition(ctx, stream)
	if partition {
		outcome, err = f.broker.Outcomes().Of(ctx, n)
	}
	if err != nil {
		return txn.Open, fmt.Errorf("look up the Kafka transaction of a row in stream %q: %w", stream, err)
	}
	if partition && outcome == txn.Committed && !tag.committed && n <= f.broker.Outcomes().Cached().Lanes[n.Lane()].Forgotten {
		return txn.Open, errReread
	}
	f.stream, f.number, f.ended = stream, n, outcome
	return outcome, nil
}

// rawRead yields all rows of a range.
type rawRead func(Range) iter.Seq2[Row, error]

// rows omits aborted rows, which do not count towards the limit, and ends before the first open one.
func (f *commitFilter) rows(ctx context.Context, r Range, read rawRead) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		*f = commitFilter{broker: f.broker}
		c := committedRead{commitFilter: f, rest: r, left: r.Limit, yield: yield}
		for more := true; more; {
			more = c.pass(ctx, read)
		}
	}
}

// completeRows is commitFilter.rows, but fails if it stops before r.To, after which the caller might continue.
func (s *Session) completeRows(ctx context.Context, r Range, read rawRead) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		f := commitFilter{broker: s.Broker}
		if f.rows(ctx, r, read)(yield); f.open != 0 && r.To != (segment.Pos{}) {
			yield(Row{}, fmt.Errorf("%w at row %s of stream %q, so the read cannot reach %s; retry later, or see strandline transactions list",
				ErrOpenTransaction, f.openAt, f.stream, r.To))
		} else if f.open != 0 {
			s.stoppedAtOpen.Store(true)
		}
	}
}

// committedRead is one call of commitFilter.rows.
type committedRead struct {
	*commitFilter
	rest  Range
	left  int           // rows until the limit, if there is one
	last  segment.Token // the last row that was yielded or skipped
	yield func(Row, error) bool
}

// pass makes one raw read, and reports whether another must follow.
func (c *committedRead) pass(ctx context.Context, read rawRead) (more bool) {
	before, count := c.broker.Outcomes().Cached(), 0
	for row, err := range read(c.rest) {
		at, outcome := row.Token(), txn.Open
		if count++; err == nil && at.Pos() == c.last.Pos() {
			continue
		} else if err == nil {
			outcome, err = c.outcome(ctx, row.Stream, tagOf(&row.ShardRow, before))
		}
		switch {
		case outcome == txn.Committed:
			if c.left--; !c.yield(row, nil) || c.left == 0 {
				return false
			}
		case outcome.Hidden():
			c.skipped = at
		case errors.Is(err, errReread):
			c.resumeAt(at)
			return true
		case err != nil:
			c.yield(Row{}, err)
			return false
		default:
			c.open, c.openAt = c.number, at.Pos()
			return false
		}
		c.last = at
	}
	if count == 0 || count != c.rest.Limit {
		return false
	}
	c.resumeAt(c.last) // not after it: a stream with only unpublished rows would seem not to exist
	c.rest.Limit = max(2*min(count, math.MaxInt32/2), minRefill)
	return true
}

func (c *committedRead) resumeAt(row segment.Token) {
	if c.rest.From, c.rest.Token = row.Pos(), nil; row.Term != 0 {
		c.rest.Token = &row
	}
}
