package broker

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// CheckReadable accepts the names of streams that can be read, which include reserved ones.
func CheckReadable(stream string) error {
	if err := segment.CheckStream(stream); err != nil && segment.CheckReserved(stream) != nil {
		return err
	}
	return nil
}

// Read yields a stream's rows in order, each once, or ends with an error. It includes every row that was
// acknowledged before it began, unless r.Published is set. If only an owner that cannot be asked may
// have some, the error is ErrUnpublished.
// Like every read of a session, it omits aborted Kafka transactions and ends before an open one.
func (s *Session) Read(ctx context.Context, stream string, r Range) (Origin, iter.Seq2[Row, error]) {
	if err := s.checkStreamRead(ctx, stream, &r); err != nil {
		return Origin{}, failed(err)
	}
	if r.Filter != nil && r.FromEnd && r.Tail > 0 {
		return s.readLastMatches(ctx, stream, r)
	}
	return s.view().Begin(ctx, chainread.Query{Stream: stream, Range: r, OnOpen: s.noteOpen})
}

func (s *Session) checkStreamRead(ctx context.Context, stream string, r *Range) error {
	if err := cmp.Or(s.AuthorizeStream(access.View, stream), CheckReadable(stream)); err != nil {
		return err
	}
	return s.checkUndone(ctx, stream, lastSeen(r.From, r.Token))
}

// ShardRef names a shard. With Epoch 0 it is in the session's epoch, and its consumers also cover
// the chains that precede it.
type ShardRef struct {
	Shard segment.Shard
	Epoch segment.Epoch
}

// Chain resolves a reference in the session's epoch.
func (e *epoch) Chain(ref ShardRef) segment.Chain {
	return segment.Chain{Epoch: cmp.Or(ref.Epoch, e.number), Shard: ref.Shard}
}

// ReadShard is Read for all streams of a shard, in the shard's order. Trimmed rows are omitted.
func (s *Session) ReadShard(ctx context.Context, ref ShardRef, r Range) (Origin, iter.Seq2[Row, error]) {
	c := s.Chain(ref)
	if err := s.checkShardRead(ctx, c, &r); err != nil {
		return Origin{}, failed(err)
	}
	return s.view().Begin(ctx, chainread.Query{Chain: c, Range: r, OnOpen: s.noteOpen})
}

func (s *Session) checkShardRead(ctx context.Context, c segment.Chain, r *Range) error {
	if err := cmp.Or(s.Authorize(access.View), checkWithin(r, c)); err != nil {
		return err
	}
	if err := s.checkUndoneInShard(ctx, c.Shard, lastSeen(r.From, r.Token)); err != nil {
		return err
	}
	return s.checkShardExists(ctx, c)
}

func checkWithin(r *Range, c segment.Chain) error {
	switch {
	case r.From != (segment.Pos{}) && r.From.Epoch != c.Epoch, r.To != (segment.Pos{}) && r.To.Epoch != c.Epoch:
		return fmt.Errorf("%w: the token is not from epoch %d: set epoch=", ErrInvalid, c.Epoch)
	case r.FromEnd:
		return fmt.Errorf("%w: from=now applies to streams; give a position in the shard", ErrInvalid)
	}
	return nil
}

// Origin returns the origin that a read of a stream would have now.
func (s *Session) Origin(ctx context.Context, stream string) Origin {
	return s.localView().StreamOrigin(ctx, stream)
}

// RecordedOrigin is Origin for a route or a header; see chainread.Reader.RecordedOrigin.
func (s *Session) RecordedOrigin(ctx context.Context, stream string) Origin {
	return s.localView().RecordedStreamOrigin(ctx, stream)
}

// Incomplete returns the origins of all chains whose rows this process may be unable to list,
// now or later. A listing does not read the mirror.
func (s *Session) Incomplete(ctx context.Context) (out []Origin, _ error) {
	rows, err := s.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(row catalog.ChainRow) bool { return s.serves(ctx, row.Chain) })
	mirrored, err := s.mirroredChains(ctx)
	for _, o := range s.rows.OriginsOf(ctx, rows) {
		if slices.ContainsFunc(mirrored, func(e mirrortable.Extent) bool { return e.Chain == o.Chain }) {
			o.Published = false
		}
		if !o.Published {
			out = append(out, o)
		}
	}
	return out, err
}

// CheckChainLosses returns coldload.ErrLost if a rebuild may have left a chain without some rows from a seq on.
func (s *Session) CheckChainLosses(ctx context.Context, c segment.Chain, from segment.Seq) error {
	return s.localView().CheckLosses(ctx, &chainread.Query{Chain: c, Prefix: &chainread.Prefix{}, Range: Range{From: segment.Pos{Epoch: c.Epoch, Seq: from}}})
}

func failed(err error) iter.Seq2[Row, error] { return chainread.Failed(err) }

func ofStream(stream string, rows iter.Seq2[coldload.Row, error]) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range rows {
			if !yield(coldload.ShardRow{Stream: stream, Epoch: row.Epoch, Term: row.Term, Row: row.Row}, err) {
				return
			}
		}
	}
}
