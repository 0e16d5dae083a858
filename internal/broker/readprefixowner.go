package broker

import (
	"context"
	"iter"
	"time"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ReadPrefixOwned is the part of another writer's ReadPrefix that only this one can serve: the rows
// of a chain that it owns, from a seq on.
func (s *Session) ReadPrefixOwned(ctx context.Context, q PrefixRead, c segment.Chain, from segment.Seq) (Origin, iter.Seq2[Row, error]) {
	origin := Origin{Chain: c, Term: s.LogOf(c).term}
	return origin, s.prefixRows(ctx, q, func(r *prefixRead) error {
		if origin.Term == 0 {
			return &localtier.NotOwnerError{Shard: c.Shard}
		}
		r.chain = c
		owned := r.query(from)
		owned.Origin, owned.Published = origin, false
		return r.view.NewRead(owned).Run(ctx, r.deliver)
	})
}

// TailPrefixOwned is the part of another process's prefix cursor that only a chain's owner can serve; see chainread.View.ServeCursor.
func (s *Session) TailPrefixOwned(ctx context.Context, prefix string, shard segment.Shard, r Range, wait time.Duration) (Start, iter.Seq2[Row, error]) {
	rights, err := s.rightsWithin(access.View, prefix)
	if err != nil {
		return Start{}, failed(err)
	}
	waiting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer chainread.OnClose(s.opts.Stopping, func() { cancel(ErrStopping) })()
	return s.localView().ServeCursor(ctx, waiting, chainread.Query{
		Chain: segment.Chain{Epoch: r.From.Epoch, Shard: shard}, Prefix: streamsUnder(prefix, rights.Streams),
		Range: Range{From: r.From, FromEnd: r.FromEnd}, OnOpen: s.noteOpen,
	}, wait)
}
