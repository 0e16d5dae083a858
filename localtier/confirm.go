package localtier

import (
	"cmp"
	"context"
	"fmt"

	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// A bulk load cannot wait for the mirror or the bucket after each append. With ConfirmLater, an append
// returns once its rows are on this disk, and one Confirm later acknowledges all of a shard's rows up
// to a position. Until then the sender keeps the rows, because a takeover may drop them.

// uploadedBacklog is the size from which a shard's unconfirmed rows skip the mirror. They have to be
// uploaded anyway, which then takes little longer than a commit, and costs the database nothing.
const uploadedBacklog = 2 << 20

// pending reports whether the append's acknowledgement is left to Confirm.
func (o *AppendOptions) pending() bool { return o.ConfirmLater && o.Ack != AckLocal }

// Confirm waits until a shard's rows through last, which were appended in a term, are as durable as ack
// asks, and at least mirrored.
//
// If that term has ended, current is false, and Confirm has only published those of the rows that this
// writer has. The catalog then knows how many of them are in the log.
func (w *Writer) Confirm(ctx context.Context, shard segment.Shard, term segment.Term, last segment.Seq, ack Ack) (current bool, _ error) {
	ack, err := w.checkOptions(&AppendOptions{Ack: ack})
	if err != nil {
		return false, err
	}
	s, err := w.servedToAppend(ctx, shard, raiseAck(ack, AckMirrored))
	if err != nil {
		return false, err
	}
	current = term == s.term
	durable := s.lastDurable()
	if term > s.term || current && last > durable {
		unknown := fmt.Errorf("%w: chain %s has no seq %d in term %d; confirm the last_token of an append", ErrInvalid, s.chain, last, term)
		return false, cmp.Or(s.confirmOwner(ctx, ""), unknown)
	}
	last = min(last, durable)
	id := s.durability.segmentOf(last, last)
	mirrors := current && s.durability.waitOf(raiseAck(ack, AckMirrored)) == sealing.ForMirror
	if mirrors && s.mirror.Backlog() < uploadedBacklog {
		return true, s.mirror.Wait(ctx, id, last)
	}
	s.sealer.Hurry(id)
	if !current {
		return false, s.durability.waitShared(ctx, id)
	}
	return true, s.durability.acknowledge(ctx, wal.Offset{Segment: id}, last, AckShared)
}
