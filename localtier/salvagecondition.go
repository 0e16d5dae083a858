package localtier

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// salvageAppend is the producer and the conditions with which salvage sends a frame.
type salvageAppend struct {
	Producer Producer
	request  stranded.SalvageRequest
}

// options formats the request for the shard's owner, where readSalvageRequest parses it.
func (a salvageAppend) options() AppendOptions {
	return AppendOptions{
		Ack: AckShared, Producer: a.Producer, ExactTimes: true,
		IfLast: a.request.String(), ReportRepeat: a.request.Origin != nil,
	}
}

// readSalvageRequest parses the condition of a salvaged append, and refuses one that is meant for
// another owner. The condition of any other producer is always an ordinary one.
func (s *shardLog) readSalvageRequest(q *request) error {
	if !isSalvage(q.Producer) {
		return nil
	}
	q.salvage = stranded.ParseSalvageRequest(q.IfLast)
	q.IfLast = q.salvage.IfLast
	current := stranded.OwnerTerm{Epoch: s.chain.Epoch, Term: s.term}
	if owner := q.salvage.Owner; owner != nil && *owner != current {
		return fmt.Errorf("%w: shard %d changed its owner during the salvage; nothing was appended", ErrCondition, s.chain.Shard)
	}
	return nil
}

// enqueueUnlessDeleted refuses salvaged rows that a delete or trim covers. Salvage has checked that
// before sending them, but a delete can come in between. So the owner repeats the check in order
// with its deletes.
func (s *shardLog) enqueueUnlessDeleted(ctx context.Context, q *request, from segment.Token, frames [][]segment.Row, size int64) (first segment.Seq, queued tickets, err error) {
	for {
		q.tip = &streamTip{pausesEnded: s.pauses.endedCount(), anyEnd: true}
		_, deleted, err := deletedSince(ctx, s.catalog, q.stream, from.Pos(), from.Term)
		if err != nil {
			return 0, queued, err
		}
		if deleted {
			return 0, queued, fmt.Errorf("%w: stream %q was deleted or trimmed during the salvage; nothing was appended", ErrCondition, q.stream)
		}
		if first, queued, err = s.enqueue(ctx, q, frames, size); !errors.Is(err, errTipMoved) {
			return first, queued, err
		}
	}
}
