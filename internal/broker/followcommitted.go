package broker

import (
	"cmp"
	"context"
	"errors"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// admit reports whether the follower sends a row. An error ends the round before that row, so that
// a follower holds no read while it waits for a transaction.
func (f *follower) admit(ctx context.Context, stream string, tag chainread.Tag, row segment.Token, published bool) (bool, error) {
	outcome, err := f.commits.Outcome(ctx, stream, tag)
	if outcome == txn.Committed {
		return true, nil
	}
	if outcome == txn.Open {
		row.Seq, err = row.Seq-1, cmp.Or(err, ErrOpenTransaction)
	}
	if f.pos = row.Pos().Next(); !published {
		f.claim = new(row)
	}
	return false, err
}

// awaitOutcome sends heartbeats until the transaction that ended the round has ended.
func (f *follower) awaitOutcome(ctx context.Context) error {
	err := f.flush()
	for ; err == nil; err = f.heartbeat() {
		waiting, cancel := context.WithDeadline(ctx, f.heartbeatAt())
		err := f.Outcomes().Wait(waiting, f.commits.Latest())
		due := ctx.Err() == nil && errors.Is(waiting.Err(), context.DeadlineExceeded)
		if cancel(); !due {
			return err
		}
	}
	return err
}
