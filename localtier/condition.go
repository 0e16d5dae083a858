package localtier

import (
	"cmp"
	"context"
	"fmt"

	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// ErrCondition means that a stream does not end at AppendOptions.IfLast. Nothing was written.
var ErrCondition = condition.ErrMismatch

// ConditionError reports where the stream ends. It matches ErrCondition.
type ConditionError struct {
	Stream   string
	Expected string
	// Current is the value of AppendOptions.IfLast that would have matched.
	Current string
}

func (e *ConditionError) Error() string {
	if e.Current == condition.NoRows {
		return fmt.Sprintf("stream %q is empty, but was expected to end at %s; nothing was appended: use none to append to an empty stream", e.Stream, e.Expected)
	}
	return fmt.Sprintf("stream %q ends at %s, expected %s; nothing was appended: read any newer rows, then retry with the current position",
		e.Stream, e.Current, e.Expected)
}

func (e *ConditionError) Unwrap() error { return ErrCondition }

// readCondition is the part of an append's condition that may need the catalog. It sets q.tip, which
// is confirmed under the append lock.
func (p *appendPipeline) readCondition(ctx context.Context, q *request, frames int) (err error) {
	if from := q.salvage.Undeleted; from != nil {
		q.tip = p.conditions.UntilDelete() // first, so that no delete falls between the two
		return p.salvage.CheckUndeleted(ctx, q.stream, *from)
	}
	if q.IfLast == "" {
		return nil
	}
	if frames > 1 {
		return fmt.Errorf("%w: a conditional append must fit one frame of %d bytes: append fewer rows at once", ErrTooLarge, segment.MaxFrameBytes)
	}
	q.tip, err = p.conditions.Read(ctx, q.stream, q.IfLast, q.partition != nil)
	return err
}

// reportMismatch returns the ConditionError once the position in it is as durable as the
// append would have been, and visible.
func (p *appendPipeline) reportMismatch(ctx context.Context, q *request) error {
	if last, id := q.tip.Unpublished(); id != 0 && p.awaitVisible(ctx, id, last, q.Ack) != nil {
		return fmt.Errorf("nothing was appended: publish the end of stream %q: %w", q.stream, cmp.Or(context.Cause(ctx), p.shard.Refusal()))
	}
	// A replaced owner does not know its successor's producers, and would refuse the winner's retry.
	if err := p.shard.confirmOwner(ctx, q.stream); err != nil {
		return err
	}
	return &ConditionError{Stream: q.stream, Expected: q.IfLast, Current: p.conditions.Current(q.tip)}
}

// awaitVisible waits until an unpublished row is as durable as ack asks, and readers can see it.
func (p *appendPipeline) awaitVisible(ctx context.Context, id segment.ID, row segment.Seq, ack Ack) error {
	if ack == AckLocal {
		if row < p.visible.next() {
			return nil
		}
		ack = AckMirrored // the row's own append is waiting for at least that
	}
	return p.durability.acknowledge(ctx, wal.Offset{Segment: id}, row, ack)
}
