package partitions

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// TakeLanes stops the shard's previous transaction coordinator. Call it before the first slot of a
// term, so that a database failover after the takeover fences no producer.
func (s *Shard) TakeLanes(ctx context.Context, shards uint32, term segment.Term) error {
	if err := txn.TakeLanes(ctx, s.opts.Catalog, txn.Owner{Chain: s.opts.Chain, Shards: shards, Term: term}); err != nil {
		return fmt.Errorf("take over the shard's Kafka transactions: %w", err)
	}
	return nil
}
