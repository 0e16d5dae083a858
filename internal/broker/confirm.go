package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Confirm acknowledges appends that were made with ConfirmLater. last is the position of one of them,
// to stream, and stands for all earlier appends to that shard in its term.
//
// It returns the seq through which they are as durable as ack asks. If that is before last, a takeover
// has dropped the later rows, and they will never be in the log unless they are sent again.
func (s *Session) Confirm(ctx context.Context, stream string, last segment.Token, ack localtier.Ack) (segment.Seq, error) {
	if err := segment.CheckStream(stream); err != nil {
		return 0, err
	}
	if err := s.AuthorizeStream(access.Append, stream); err != nil {
		return 0, err
	}
	if err := s.CheckWriter(ctx, stream); err != nil {
		return 0, err
	}
	if last.Epoch != s.number {
		return s.survivors(ctx, stream, last)
	}
	current, err := s.writer.Confirm(ctx, s.ChainOf(stream).Shard, last.Term, last.Seq, ack)
	if err != nil {
		return 0, err
	}
	if current {
		return last.Seq, nil
	}
	return s.survivors(ctx, stream, last)
}

// survivors returns the seq through which the rows of an ended term are in the log. A lower seq than
// last's is final: the chain is closed, or its owner has published all that it has of that term.
func (s *Session) survivors(ctx context.Context, stream string, last segment.Token) (segment.Seq, error) {
	epochs, err := s.catalog.Topologies(ctx)
	if err != nil {
		return 0, err
	}
	top := catalog.EpochIn(epochs, last.Epoch)
	if _, undone := catalog.RestoreAfter(epochs, last.Epoch); top == nil && undone {
		return 0, nil // a restore kept no row of that epoch
	}
	if top == nil {
		return 0, fmt.Errorf("%w: there is no epoch %d; confirm the last_token of an append", ErrInvalid, last.Epoch)
	}
	// The row comes before the terms, so that they include any later term whose rows it counts.
	row, err := s.catalog.Chain(ctx, segment.Chain{Epoch: last.Epoch, Shard: segment.ShardOf(stream, top.Shards)})
	if err != nil {
		return 0, err
	}
	if last.Epoch != s.number && !row.Closed {
		return 0, fmt.Errorf("%w: a reshard of chain %s has not finished; retry", ErrBusy, row.Chain)
	}
	err = s.reader.CheckShard(ctx, row.Shard, last)
	if forked, ok := errors.AsType[*catalog.ForkedError](err); ok {
		return forked.Forked - 1, nil
	}
	if err != nil {
		return 0, err
	}
	return min(last.Seq, max(row.NextSeq, 1)-1), nil
}
