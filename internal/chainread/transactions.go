package chainread

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// Tag is a row's Kafka transaction. The zero value is none.
type Tag struct {
	number    txn.Number
	committed bool // before the row was read
}

// TagOf takes a view from before the row was read.
func TagOf(row *coldload.ShardRow, before *txn.View) Tag {
	n := txn.Number(records.TransactionIn(row.Txn))
	if n == 0 {
		return Tag{}
	}
	return Tag{n, before.Of(n) == txn.Committed}
}

// Commits looks up how the transactions of rows have ended, for one goroutine.
type Commits struct {
	reader *Reader
	// The latest outcome, which usually covers the next row too.
	stream string
	number txn.Number
	ended  txn.Outcome
}

// NewCommits returns a Commits that has looked up nothing.
func (r *Reader) NewCommits() Commits { return Commits{reader: r} }

// Latest returns the transaction of the last outcome.
func (c *Commits) Latest() txn.Number { return c.number }

// Outcome returns txn.Open with any error, which may be ErrReread.
func (c *Commits) Outcome(ctx context.Context, stream string, tag Tag) (txn.Outcome, error) {
	n := tag.number
	if n == 0 {
		return txn.Committed, nil
	}
	if n == c.number && stream == c.stream && c.ended != txn.Open {
		return c.ended, nil
	}
	outcome := txn.Committed
	partition, err := c.reader.IsPartition(ctx, stream)
	if partition {
		outcome, err = c.reader.Outcomes.Of(ctx, n)
	}
	if err != nil {
		return txn.Open, fmt.Errorf("look up the Kafka transaction of a row in stream %q: %w", stream, err)
	}
	committedSince := partition && outcome == txn.Committed && !tag.committed
	if committedSince && n <= c.reader.Outcomes.Cached().Lanes[n.Lane()].Forgotten {
		return txn.Open, ErrReread
	}
	c.stream, c.number, c.ended = stream, n, outcome
	return outcome, nil
}

// MayBePartition reports whether a stream has the name of a topic's partition.
func MayBePartition(stream string) bool { return topic.PrefixOf(stream) != "" }

// IsPartition tells rows with attributes from those whose own transaction ID only looks like them.
func (r *Reader) IsPartition(ctx context.Context, stream string) (bool, error) {
	if !MayBePartition(stream) {
		return false, nil
	}
	prefix, err := r.Topics.Load(ctx, r.Catalog)
	return prefix.Has(stream), err
}
