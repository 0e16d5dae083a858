package broker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// source is what a follower follows: a stream through all epochs, or one chain.
type source interface {
	// key identifies the source among those that are followed.
	key() string
	// stream is empty for a chain.
	stream() string
	// newestChain returns the chain that takes the source's new rows, if any does.
	newestChain() segment.Chain
	// log returns the log that has the source's new rows, if this process owns it.
	log() Log
	// chain returns the source's chain in an epoch.
	chain(ctx context.Context, e segment.Epoch) (segment.Chain, error)
	// tip makes one catalog query.
	tip(ctx context.Context) (tip, error)
	// mayBeCreated reports whether a source that the catalog lacks can still appear.
	mayBeCreated() bool
	// published yields the bucket's rows from a position up to before. It may omit rows older than since.
	published(ctx context.Context, from, before segment.Pos, since time.Time) iter.Seq2[coldload.ShardRow, error]
	// failsOnTrim is whether a trimmed row ends the follow; otherwise it is omitted.
	failsOnTrim() bool
	// check validates a token against the history.
	check(ctx context.Context, tok segment.Token) error
	// liveIn returns where the source's live rows begin in a chain. Zero is the chain's start.
	liveIn(ctx context.Context, c segment.Chain) (segment.Pos, error)
	// skipTrim returns the first live position after a trimmed one, if no row was between them.
	skipTrim(ctx context.Context, pos segment.Pos) (next segment.Pos, ok bool, err error)
}

// streamSource follows a stream.
type streamSource struct {
	*epoch
	name string
}

func (s *streamSource) key() string        { return streamKeyPrefix + s.name }
func (s *streamSource) log() Log           { return s.StreamLog(s.name) }
func (s *streamSource) mayBeCreated() bool { return true }
func (s *streamSource) failsOnTrim() bool  { return true }

func (s *streamSource) stream() string { return s.name }

func (s *streamSource) newestChain() segment.Chain { return s.current.Load().ChainOf(s.name) }

func (s *streamSource) chain(ctx context.Context, e segment.Epoch) (segment.Chain, error) {
	n, err := s.shardsIn(ctx, e)
	return segment.Chain{Epoch: e, Shard: segment.ShardOf(s.name, max(n, 1))}, err
}

func (s *streamSource) tip(ctx context.Context) (tip, error) {
	st, err := s.catalog.Stream(ctx, s.name)
	return streamTip(&st), err
}

func (s *streamSource) published(ctx context.Context, from, before segment.Pos, since time.Time) iter.Seq2[coldload.ShardRow, error] {
	before.Seq--
	return ofStream(s.name, s.reader.RowsWithin(ctx, s.name, from, coldload.Bounds{To: before, Since: since}))
}

func (s *streamSource) check(ctx context.Context, tok segment.Token) error {
	return s.reader.Check(ctx, s.name, tok)
}

func (s *streamSource) liveIn(ctx context.Context, c segment.Chain) (segment.Pos, error) {
	p, err := s.catalog.Plan(ctx, catalog.PlanRequest{Stream: s.name, From: segment.Pos{Epoch: c.Epoch, Seq: 1}, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return segment.Pos{}, nil
	}
	return p.LiveFrom, err
}

// skipTrim uses the next ref, which records the stream's row before its first. If the trim falls
// within a ref, only the deleted rows themselves show whether one was missed.
func (s *streamSource) skipTrim(ctx context.Context, pos segment.Pos) (next segment.Pos, ok bool, err error) {
	p, err := s.catalog.Plan(ctx, catalog.PlanRequest{Stream: s.name, From: pos, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return next, false, nil // it was forgotten, so no ref can show that nothing was missed
	}
	if err != nil || len(p.Refs) == 0 {
		return next, false, err
	}
	first := &p.Refs[0]
	live := segment.Later(p.LiveFrom, p.LiveIn(first.Epoch))
	if first.Straddles(live) && s.streams != nil {
		next, ok = s.streams.SkipTrim(ctx, s.name, pos)
		return next, ok, nil
	}
	return first.FirstPos(), !first.FirstPos().Less(live) && first.PrevLast.Less(pos), nil
}

// chainSource follows a chain.
type chainSource struct {
	*epoch
	of segment.Chain
}

func (s *chainSource) key() string        { return "chain " + s.of.String() }
func (s *chainSource) log() Log           { return s.LogOf(s.of) }
func (s *chainSource) mayBeCreated() bool { return false } // an epoch's chains are created with it
func (s *chainSource) failsOnTrim() bool  { return false }

func (s *chainSource) stream() string { return "" }

func (s *chainSource) newestChain() segment.Chain { return s.of }

func (s *chainSource) chain(_ context.Context, e segment.Epoch) (segment.Chain, error) {
	if e != s.of.Epoch && e != s.number {
		return s.of, fmt.Errorf("%w: epoch %d does not match chain %s", ErrInvalid, e, s.of)
	}
	return s.of, nil
}

func (s *chainSource) tip(ctx context.Context) (tip, error) {
	row, err := s.catalog.Chain(witness.Reading(ctx, s.of), s.of)
	if err != nil {
		return tip{}, fmt.Errorf("read chain %s: %w", s.of, err)
	}
	return tip{next: segment.Pos{Epoch: s.of.Epoch, Seq: max(row.NextSeq, 1)}, closed: row.Closed}, nil
}

func (s *chainSource) published(ctx context.Context, from, before segment.Pos, since time.Time) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		b := coldload.Bounds{To: segment.Pos{Epoch: before.Epoch, Seq: before.Seq - 1}, Since: since}
		for row, err := range s.reader.ScanWithin(ctx, s.of, from.Seq, b) {
			if err == nil && row.Seq >= before.Seq || !yield(row, err) {
				return
			}
		}
	}
}

func (s *chainSource) check(ctx context.Context, tok segment.Token) error {
	return s.reader.CheckShard(ctx, s.of.Shard, tok)
}

func (s *chainSource) liveIn(ctx context.Context, c segment.Chain) (segment.Pos, error) {
	row, err := s.catalog.Chain(ctx, c)
	return segment.Pos{Epoch: c.Epoch, Seq: row.WatermarkSeq + 1}, err
}

// skipTrim never skips: a chain's follower should have received every expired row.
func (s *chainSource) skipTrim(context.Context, segment.Pos) (segment.Pos, bool, error) {
	return segment.Pos{}, false, nil
}
