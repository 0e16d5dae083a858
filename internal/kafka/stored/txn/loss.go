package txn

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// lossKeys is followed by a shard count and a shard.
const lossKeys = statetable.Transactions + "lost/"

// SuspectShard records that a shard's owner was replaced before it had published the rows that it mirrored
// in an earlier database session. Those rows may be missing. Only a shard's latest SuspectShard is kept.
type SuspectShard struct {
	Shard  segment.Shard `json:"shard"`
	Shards uint32        `json:"shards"`
	// Next is each lane's first Number that cannot be affected.
	Next [Lanes]Number `json:"next"`
}

// RecordLoss stores a SuspectShard, unless the deployment has no transactions. Call it after the owner was
// fenced. It can be repeated.
func RecordLoss(ctx context.Context, state catalog.StateStore, shard segment.Shard, shards uint32) error {
	heads, err := ReadHeads(ctx, state)
	if err != nil || !heads.Used() {
		return err
	}
	loss := SuspectShard{Shard: shard, Shards: shards}
	for l := range heads.Lanes {
		loss.Next[l] = heads.Lanes[l].Next
	}
	_, err = state.UpdateState(ctx, put(fmt.Sprintf("%s%d/%d", lossKeys, shards, shard), loss, catalog.AnyVersion))
	return err
}

// ReadLosses returns the latest SuspectShard of each shard that has one.
func ReadLosses(ctx context.Context, state catalog.StateStore) (losses []SuspectShard, _ error) {
	err := each(ctx, state, lossKeys, "", catalog.MaxPage, func(l SuspectShard) error {
		losses = append(losses, l)
		return nil
	})
	return losses, err
}
