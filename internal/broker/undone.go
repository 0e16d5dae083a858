package broker

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// lastSeen returns the position that a reader has seen if it continues at from, or with a token.
// It is zero if that names no row.
func lastSeen(from segment.Pos, token *segment.Token) segment.Token {
	if token != nil {
		return *token
	}
	if from.Seq <= 1 {
		return segment.Token{}
	}
	return segment.Token{Epoch: from.Epoch, Seq: from.Seq - 1}
}

// mayBeUndone spares most reads the queries of a check.
func (e *epoch) mayBeUndone(seen segment.Token) bool {
	return e.number >= catalog.MinRestoredEpoch && 0 < seen.Epoch && seen.Epoch < e.number
}

// checkUndone returns a *catalog.ForkedError if a restore has undone a position in a stream.
func (e *epoch) checkUndone(ctx context.Context, stream string, seen segment.Token) error {
	if !e.mayBeUndone(seen) {
		return nil
	}
	if seen.Term != 0 {
		return e.reader.Check(ctx, stream, seen)
	}
	epochs, err := e.catalog.Topologies(ctx)
	if err != nil {
		return fmt.Errorf("look up position %s: %w", seen.Pos(), err)
	}
	return catalog.CheckUndone(ctx, e.catalog, epochs, stream, seen)
}

// checkUndoneInShard is checkUndone for a position in a shard.
func (e *epoch) checkUndoneInShard(ctx context.Context, shard segment.Shard, seen segment.Token) error {
	if !e.mayBeUndone(seen) {
		return nil
	}
	return e.checkRestoredEnd(ctx, shard, seen)
}

func (e *epoch) checkRestoredEnd(ctx context.Context, shard segment.Shard, seen segment.Token) error {
	epochs, err := e.catalog.Topologies(ctx)
	if err != nil {
		return fmt.Errorf("look up position %s: %w", seen.Pos(), err)
	}
	if seen.Term != 0 && catalog.EpochIn(epochs, seen.Epoch) != nil {
		return nil // the read checks its term
	}
	return catalog.CheckUndoneInShard(ctx, e.catalog, epochs, shard, seen)
}
