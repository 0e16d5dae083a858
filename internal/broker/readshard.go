package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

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
	if r.Filter != nil {
		origin, rows := s.ReadShard(ctx, ref, r.unfiltered())
		return origin, s.filterRows(ctx, r.Filter, r.Limit, rows)
	}
	c := s.Chain(ref)
	if err := cmp.Or(s.Authorize(access.View), r.checkWithin(c)); err != nil {
		return Origin{}, failed(err)
	}
	if err := s.checkUndoneInShard(ctx, c.Shard, lastSeen(r.From, r.Token)); err != nil {
		return Origin{}, failed(err)
	}
	if err := s.checkShardLosses(ctx, c); err != nil {
		return Origin{}, failed(err)
	}
	return completeRead{
		Session: s,
		locate: func() Origin {
			origin, _ := s.chainOrigin(ctx, c, r.To)
			return origin
		},
		here: func(origin Origin, r Range) iter.Seq2[Row, error] { return s.readShardHere(ctx, c, origin, r) },
	}.start(ctx, r)
}

// readShardHere reads a chain without asking another process.
func (s *Session) readShardHere(ctx context.Context, c segment.Chain, origin Origin, r Range) iter.Seq2[Row, error] {
	src := s.shardSource(c)
	if r.Published {
		src.Local = nil
	}
	if origin.Term != 0 && src.Local != nil {
		src.handedOver = s.handoverCheck(ctx, origin, r.To.Seq)
	}
	return s.completeRows(ctx, r, func(r Range) iter.Seq2[Row, error] {
		rows := coldload.Checked(src.RowsWithin(ctx, c, r.From.Seq, r.bounds()), r.Token, func(tok segment.Token) error {
			return s.reader.CheckShard(ctx, c.Shard, tok)
		})
		return withTerms(rows, origin.termIn)
	})
}

// handoverCheck returns a function that reports whether the bucket has the rows that this owner has
// now, up to a seq; 0 is no bound.
func (e *epoch) handoverCheck(ctx context.Context, o Origin, to segment.Seq) func() bool {
	_, end, err := e.writer.LocalShard(ctx, o.Chain.Shard)
	if to != 0 && to < end {
		end = to + 1
	}
	return func() bool { return err == nil && e.publishedUpTo(ctx, o.Chain, o.Term, end) }
}

func (r *Range) checkWithin(c segment.Chain) error {
	switch {
	case r.From != (segment.Pos{}) && r.From.Epoch != c.Epoch, r.To != (segment.Pos{}) && r.To.Epoch != c.Epoch:
		return fmt.Errorf("%w: the token is not from epoch %d: set epoch=", ErrInvalid, c.Epoch)
	case r.FromEnd:
		return fmt.Errorf("%w: from=now applies to streams; give a position in the shard", ErrInvalid)
	}
	return nil
}

func (e *epoch) shardSource(c segment.Chain) ShardSource {
	src := ShardSource{Cold: e.reader, Catalog: e.catalog}
	if e.writes(c) {
		src.Local = e.writer
	}
	return src
}

// ShardLog reads a shard from its owner's disk.
type ShardLog interface {
	ReadShard(ctx context.Context, shard segment.Shard, from, to segment.Seq) iter.Seq2[localtier.ShardRow, error]
}

// ShardScanner reads a shard from the bucket.
type ShardScanner interface {
	ScanWithin(ctx context.Context, chain segment.Chain, from segment.Seq, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error]
	Erasures() *erasure.Cache
}

// ShardSource reads a shard from the owner's disk and the bucket.
type ShardSource struct {
	Local   ShardLog // nil reads only published rows
	Cold    ShardScanner
	Catalog catalog.Catalog

	// handedOver, if set, must hold for the bucket to complete a read after Local has lost the shard.
	handedOver func() bool
}

// RowsWithin yields a chain's rows in order, each once, or ends with an error. It reads from the
// disk what is still there, and the rest from the bucket. With from 0 it starts after the
// watermark. Trimmed and erased rows are omitted from both, so the result does not depend on the source.
func (src ShardSource) RowsWithin(ctx context.Context, chain segment.Chain, from segment.Seq, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		r := &shardRead{ShardSource: src, chain: chain, next: from, to: b.To.Seq, bounds: b, yield: bounded(b, yield)}
		if err := r.run(ctx); err != nil && !r.done {
			yield(coldload.ShardRow{}, err)
		}
	}
}

// shardRead is one call of RowsWithin.
type shardRead struct {
	ShardSource
	chain  segment.Chain
	next   segment.Seq // the first seq that has not been delivered or skipped
	to     segment.Seq // 0 is no bound
	yield  func(coldload.ShardRow, error) bool
	done   bool
	bounds coldload.Bounds
}

func (r *shardRead) run(ctx context.Context) error {
	if r.next == 0 {
		row, err := r.Catalog.Chain(ctx, r.chain)
		if err != nil {
			return fmt.Errorf("read chain %s: %w", r.chain, err)
		}
		r.next = row.WatermarkSeq + 1
	}
	if r.Local == nil {
		return r.readBucket(ctx, 0)
	}
	for range MaxTurns {
		err := r.readDisk(ctx)
		var notLocal *localtier.NotLocalError
		switch {
		case errors.As(err, &notLocal):
			// Rows leave the disk only after they are absorbed.
			if err := r.readBucket(ctx, notLocal.First); err != nil || r.done {
				return err
			}
			if r.next = max(r.next, notLocal.First); r.to != 0 && r.next > r.to {
				return nil
			}
		case errors.Is(err, localtier.ErrNotOwner):
			complete := r.handedOver == nil || r.handedOver()
			if err := r.readBucket(ctx, 0); err != nil || complete {
				return err
			}
			return err
		default:
			return err
		}
	}
	return errTooManyTurns
}

func (r *shardRead) readDisk(ctx context.Context) error {
	trims := trimFilter{catalog: r.Catalog, erasures: r.Cold.Erasures(), chain: r.chain}
	for row, err := range trims.apply(ctx, localShardRows(ctx, r.Local, r.chain, r.next, r.to)) {
		if err != nil {
			return err
		}
		if !r.yield(row, nil) {
			r.done = true
			return nil
		}
		r.next = row.Seq + 1
	}
	return nil
}

// readBucket delivers the published rows before end, or all of them if end is 0.
func (r *shardRead) readBucket(ctx context.Context, end segment.Seq) error {
	b := r.bounds
	if end != 0 && (r.to == 0 || end <= r.to) {
		b.To.Seq = end - 1
	}
	for row, err := range r.Cold.ScanWithin(ctx, r.chain, r.next, b) {
		switch {
		case err != nil:
			return r.ignoreLaterLoss(err, end)
		case end != 0 && row.Seq >= end:
			return nil
		case r.to != 0 && row.Seq > r.to, !r.yield(row, nil):
			r.done = true
			return nil
		}
		r.next = row.Seq + 1
	}
	return nil
}

// ignoreLaterLoss drops the error for an accepted loss after the wanted rows. A scan yields all
// rows before the loss first.
func (r *shardRead) ignoreLaterLoss(err error, end segment.Seq) error {
	var scan *coldload.ScanError
	if !errors.As(err, &scan) || !scan.Accepted() {
		return err
	}
	if r.to != 0 && scan.At > r.to {
		r.done = true
		return nil
	}
	if end != 0 && scan.At >= end {
		return nil
	}
	return err
}

// localShardRows yields the rows in an owner's files, trimmed ones included.
func localShardRows(ctx context.Context, log ShardLog, c segment.Chain, from, to segment.Seq) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range log.ReadShard(ctx, c.Shard, from, to) {
			if !yield(coldload.ShardRow{Stream: row.Stream, Epoch: c.Epoch, Row: row.Row}, err) {
				return
			}
		}
	}
}
