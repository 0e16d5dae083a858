package partitions

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// laneCheckPoll is how often a handover checks whether it can continue.
const laneCheckPoll = 100 * time.Millisecond

// TakeLanes stops the shard's previous transaction coordinator. Call it before the first slot of a
// term, so that a database failover after the takeover fences no producer.
func (s *Shard) TakeLanes(ctx context.Context, shards uint32, term segment.Term) error {
	if err := txn.TakeLanes(ctx, s.opts.Catalog, txn.Owner{Chain: s.opts.Chain, Shards: shards, Term: term}); err != nil {
		return fmt.Errorf("take over the shard's Kafka transactions: %w", err)
	}
	return nil
}

// AwaitLaneCheck gives the shard's coordinator time to check its lanes after a database failover. Call it
// just before a handover, because the next coordinator would have to fence their producers.
func (s *Shard) AwaitLaneCheck(ctx context.Context, shards uint32) error {
	for deadline := time.Now().Add(txn.CheckTime); time.Now().Before(deadline); {
		awaited, err := txn.AwaitsCheck(ctx, s.opts.Catalog, txn.Owner{Chain: s.opts.Chain, Shards: shards})
		if err != nil {
			return fmt.Errorf("read the shard's Kafka transactions: %w", err)
		}
		if !awaited {
			return nil
		}
		if err := wakeup.Sleep(ctx, laneCheckPoll); err != nil {
			return err
		}
	}
	return nil
}

// ReleaseLanes is the last step of a handover for the shard's transactions. Call it once the shard is not served.
func (s *Shard) ReleaseLanes(ctx context.Context, shards uint32) error {
	if err := txn.ReleaseLanes(ctx, s.opts.Catalog, txn.Owner{Chain: s.opts.Chain, Shards: shards}); err != nil {
		return fmt.Errorf("release the shard's Kafka transactions: %w", err)
	}
	return nil
}
