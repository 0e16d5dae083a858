package originals

import (
	"bytes"
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/segment"
)

// Appends made by releases that stored no digest are verified by reading their rows.

// comparison counts the stored rows in [from, last.Last] that equal an attempt's.
type comparison struct {
	attempt producers.Attempt
	last    segment.Producer
	from    segment.Seq
	equal   int
}

func (c *comparison) add(row segment.Row) {
	if row.Seq < c.from || row.Seq > c.last.Last {
		return
	}
	want := &c.attempt.Rows[row.Seq-c.last.First]
	if c.attempt.Partition != nil && partitions.StoredAs(*want, row) {
		row.Txn = want.Txn
	}
	// Those releases also replaced an explicit time of 0.
	sameTime := want.Time == row.Time || want.Time == c.attempt.NoTime || want.Time == 0
	if sameTime && bytes.Equal(want.Txn, row.Txn) && bytes.Equal(want.Payload, row.Payload) {
		c.equal++
	}
}

func (c *comparison) same() bool {
	return c.from > c.last.Last || c.equal == int(c.last.Last-c.from)+1
}

// SameRows compares an attempt with the rows of an append of the same length in an epoch. Rows
// that were deleted since cannot be compared, and count as equal.
func (f *Finder) SameRows(ctx context.Context, a producers.Attempt, epoch segment.Epoch, last segment.Producer) (bool, error) {
	c := comparison{attempt: a, last: last, from: last.First}
	if err := f.compare(ctx, epoch, &c); err != nil {
		return false, fmt.Errorf("read the last append of producer %q to verify the retry: %w", last.ID, err)
	}
	return c.same(), nil
}

func (f *Finder) compare(ctx context.Context, epoch segment.Epoch, c *comparison) error {
	if epoch != f.env.Chain.Epoch {
		return f.compareInBucket(ctx, epoch, c)
	}
	local, err := f.shard.ReadRows(ctx, c.attempt.Stream, c.last.First, c.last.Last, c.add)
	if err != nil {
		return err
	}
	if local {
		return nil
	}
	c.equal = 0
	return f.compareInBucket(ctx, epoch, c)
}

func (f *Finder) compareInBucket(ctx context.Context, epoch segment.Epoch, c *comparison) error {
	const maxRefs = 1000 // far more than one append is ever split into
	ctx, err := f.shard.PinAbsorbed(ctx)
	if err != nil {
		return err
	}
	from, to := segment.Pos{Epoch: epoch, Seq: c.from}, segment.Pos{Epoch: epoch, Seq: c.last.Last}
	plan, err := f.plan(ctx, catalog.PlanRequest{Stream: c.attempt.Stream, From: from, To: to, Limit: maxRefs})
	if err != nil {
		return err
	}
	if to.Less(plan.LiveFrom) {
		c.from = c.last.Last + 1
	} else if from.Less(plan.LiveFrom) {
		c.from = plan.LiveFrom.Seq
	}
	for i := range plan.Refs {
		ref := &plan.Refs[i]
		if ref.Kind == catalog.RefLost {
			continue
		}
		err := slotread.EachRow(ctx, f.env.Classes, ref, max(c.from, ref.First), min(c.last.Last, ref.Last), func(row segment.Row) bool {
			c.add(row)
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}
