package catalog

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/segment"
)

// MinRestoredEpoch is the lowest epoch that a restore opens. Until a deployment reaches it, no
// position needs to be checked with CheckUndone.
const MinRestoredEpoch segment.Epoch = 1 << 20

// Restore is a gap in the epoch numbers. A reshard or a rebuild opens the next number, but a restore
// from a backup skips every number that the undone history may have used.
type Restore struct {
	Kept   segment.Epoch // the last epoch before the gap
	Opened segment.Epoch
}

// Restores returns the gaps between epochs, which must be in ascending order.
func Restores(epochs []Topology) (restores []Restore) {
	for i := 1; i < len(epochs); i++ {
		if r := (Restore{Kept: epochs[i-1].Epoch, Opened: epochs[i].Epoch}); r.Opened > r.Kept+1 {
			restores = append(restores, r)
		}
	}
	return restores
}

// RestoreAfter returns the first restore that opened a later epoch than e, if there is one.
func RestoreAfter(epochs []Topology, e segment.Epoch) (_ Restore, found bool) {
	for _, r := range Restores(epochs) {
		if e < r.Opened {
			return r, true
		}
	}
	return Restore{}, false
}

// ChainGetter looks up one chain. Every Catalog is one.
type ChainGetter interface {
	Chain(ctx context.Context, c segment.Chain) (ChainRow, error)
}

// CheckUndone returns a *ForkedError if a restore has undone a position that a reader of a stream
// has seen. seen.Term may be 0. A token of an existing epoch also needs CheckToken, which can find
// an earlier fork.
func CheckUndone(ctx context.Context, c ChainGetter, epochs []Topology, stream string, seen segment.Token) error {
	restore, found := RestoreAfter(epochs, seen.Epoch)
	if !found {
		return nil
	}
	top := EpochIn(epochs, min(seen.Epoch, restore.Kept))
	if top == nil {
		return nil // it precedes the first epoch
	}
	return checkEnd(ctx, c, segment.Chain{Epoch: top.Epoch, Shard: segment.ShardOf(stream, top.Shards)}, seen)
}

// CheckUndoneInShard is CheckUndone for a reader of a shard.
func CheckUndoneInShard(ctx context.Context, c ChainGetter, epochs []Topology, shard segment.Shard, seen segment.Token) error {
	restore, found := RestoreAfter(epochs, seen.Epoch)
	if !found {
		return nil
	}
	if seen.Epoch > restore.Kept { // its shard count is unknown, so no kept chain corresponds to it
		return &ForkedError{Token: seen, Forked: 1, Undone: true}
	}
	return checkEnd(ctx, c, segment.Chain{Epoch: seen.Epoch, Shard: shard}, seen)
}

// checkEnd compares a position with the end of the last chain that a restore kept for it.
func checkEnd(ctx context.Context, c ChainGetter, kept segment.Chain, seen segment.Token) error {
	row, err := c.Chain(ctx, kept)
	if err != nil {
		return fmt.Errorf("look up position %s in chain %s: %w", seen.Pos(), kept, err)
	}
	end := segment.Pos{Epoch: kept.Epoch, Seq: max(row.NextSeq, 1)}
	if seen.Pos().Less(end) {
		return nil
	}
	undone := &ForkedError{Token: seen, Forked: 1, Undone: true, From: end}
	if seen.Epoch == end.Epoch {
		undone.Forked = end.Seq
	}
	return undone
}
