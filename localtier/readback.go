package localtier

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// Appends made by releases that stored no digest are verified by reading their rows.

// comparison counts the stored rows in [from, last.Last] that equal a request's.
type comparison struct {
	q     *request // a copy, so that the original can stay on the stack
	last  segment.Producer
	from  segment.Seq
	equal int
}

func (c *comparison) add(row segment.Row) {
	if row.Seq < c.from || row.Seq > c.last.Last {
		return
	}
	want := &c.q.rows[row.Seq-c.last.First]
	if c.q.partition != nil && partitions.StoredAs(*want, row) {
		row.Txn = want.Txn
	}
	// Those releases also replaced an explicit time of 0.
	sameTime := want.Time == row.Time || want.Time == c.q.noTime() || want.Time == 0
	if sameTime && bytes.Equal(want.Txn, row.Txn) && bytes.Equal(want.Payload, row.Payload) {
		c.equal++
	}
}

func (c *comparison) same() bool {
	return c.from > c.last.Last || c.equal == int(c.last.Last-c.from)+1
}

// matchesStored compares a request with the rows of an append of the same length. Rows
// that were deleted since cannot be compared and count as equal.
func (s *shardLog) matchesStored(ctx context.Context, q *request, last segment.Producer) (bool, error) {
	c := comparison{q: new(*q), last: last, from: last.First}
	err := s.read(ctx, q.stream, last.First, last.Last, func(_ string, row segment.Row) bool {
		c.add(row)
		return true
	})
	var notLocal *NotLocalError
	if errors.As(err, &notLocal) {
		c.equal = 0
		err = s.compareShared(ctx, s.chain.Epoch, &c)
	}
	if err != nil {
		return false, fmt.Errorf("read the last append of producer %q to verify the retry: %w", last.ID, err)
	}
	return c.same(), nil
}

func (s *shardLog) compareShared(ctx context.Context, epoch segment.Epoch, c *comparison) error {
	const maxRefs = 1000 // far more than one append is ever split into
	ctx, err := s.rollback.pinAbsorbed(ctx)
	if err != nil {
		return err
	}
	from, to := segment.Pos{Epoch: epoch, Seq: c.from}, segment.Pos{Epoch: epoch, Seq: c.last.Last}
	plan, err := planWithForgotten(ctx, s, s.catalog, catalog.PlanRequest{Stream: c.q.stream, From: from, To: to, Limit: maxRefs})
	if err != nil {
		return err
	}
	if to.Less(plan.LiveFrom) {
		c.from = c.last.Last + 1
	} else if from.Less(plan.LiveFrom) {
		c.from = plan.LiveFrom.Seq
	}
	for i := range plan.Refs {
		if ref := &plan.Refs[i]; ref.Kind != catalog.RefLost {
			if err := s.compareRef(ctx, c, ref); err != nil {
				return err
			}
		}
	}
	return nil
}

// planWithForgotten returns an empty plan for an unknown stream. If the stream may be forgotten, LiveFrom is after its rows.
func planWithForgotten(ctx context.Context, s *shardLog, cat catalog.Catalog, r catalog.PlanRequest) (catalog.Plan, error) {
	plan, err := cat.Plan(ctx, r)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return plan, err
	}
	if len(plan.Refs) > 0 {
		return plan, nil
	}
	h, err := forgotten.Of(ctx, s.catalog, r.Stream)
	if err != nil {
		return plan, err
	}
	if end := h.End(r.Stream); plan.LiveFrom.Less(end) {
		plan.LiveFrom = end
	}
	return plan, nil
}

func (s *shardLog) compareRef(ctx context.Context, c *comparison, ref *catalog.Ref) error {
	return slotread.EachRow(ctx, s.classes, ref, max(c.from, ref.First), min(c.last.Last, ref.Last), func(row segment.Row) bool {
		c.add(row)
		return true
	})
}
