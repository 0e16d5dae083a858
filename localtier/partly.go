package localtier

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// PartialError: the log took the first frames of an append and refused a later one, for want of
// disk or of room in its queue. Rows from 0 to Durable-1 of the call are durable, and will be
// published; none of the others is, or will be. It matches the cause's kinds, and ErrPartial.
type PartialError struct {
	Result  // where the durable rows stand
	Rows    int
	Durable int
	Err     error
}

func (e *PartialError) Error() string {
	return fmt.Sprintf("the first %d of the append's %d rows are durable, as seqs %d to %d, and the rest were rejected: resend only the rest to "+
		"avoid duplicates (appends with a producer or key are atomic): %v", e.Durable, e.Rows, e.First, e.Last, e.Err)
}

// Unwrap lets errors.Is find the kind and the cause.
func (e *PartialError) Unwrap() []error { return []error{ErrPartial, e.Err} }

// partly adds to an append's refusal which of its rows are durable anyway. The frames before the refused
// one may have been part of an earlier write. A poisoned log cannot tell what a restart will find.
func (d *durability) partly(ctx context.Context, frames [][]segment.Row, queued queuedFrames, err error) error {
	if errors.Is(err, wal.ErrPoisoned) {
		return err
	}
	durable, rows := 0, 0
	for i, t := range queued.tickets() {
		if _, waited := t.Wait(ctx); waited != nil {
			if !writeFailed(t, waited) {
				return fmt.Errorf("append: its first rows may still become durable: %w (%v)", waited, err) //nolint:errorlint // of err no kind may show, for its kinds say that nothing was written
			}
			break
		}
		durable += len(frames[i])
	}
	for i := range frames {
		rows += len(frames[i])
	}
	if durable == 0 {
		return err
	}
	last := queued.first + segment.Seq(durable) - 1
	if unsafe := d.secureDurablePart(ctx, last); unsafe != nil {
		// The refusal's kinds are left out, because they say that nothing was written.
		return fmt.Errorf("the append's first %d rows may be stored: %w; the rest were rejected: %s", durable, unsafe, err.Error())
	}
	return &PartialError{Result: resultIn(d.Env, queued.first, last), Rows: rows, Durable: durable, Err: err}
}

// secureDurablePart treats a PartialError as an acknowledgement, because the client will not resend its
// rows. They must meet the minimum if there is one, and otherwise count as acknowledged locally.
func (d *durability) secureDurablePart(ctx context.Context, last segment.Seq) error {
	ack := raiseAck(AckLocal, Ack(d.Witness.MinAck()))
	if ack == AckLocal {
		if err := d.acks.Withdraw(ctx); err != nil {
			return err
		}
		d.index.reveal(last + 1)
		return nil
	}
	return d.acknowledgeStored(ctx, wal.Offset{}, last, last, ack)
}
