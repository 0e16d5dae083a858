package broker

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// Expose prepares a row that was read for output; see topic.PrefixCache.Expose.
func (b *Broker) Expose(ctx context.Context, stream string, row *segment.Row) {
	if topic.Marked(row.Txn) {
		b.prefix.Expose(ctx, b.State(), stream, row)
	}
}

// checkAttributes refuses keys and headers outside partitions. It precedes forwarding, because an
// owner of an older release would store them as a transaction ID.
func (b *Broker) checkAttributes(ctx context.Context, a *Append) error {
	if !slices.ContainsFunc(a.Rows, func(r segment.Row) bool { return topic.IsExplicit(r.Txn) }) {
		return nil
	}
	if b.witness != nil { // its polls have the prefix, which spares a query during a catalog outage
		b.prefix.Set(topic.Prefix(b.witness.TopicPrefix()))
	}
	prefix, err := b.TopicPrefix(ctx)
	if err == nil && !prefix.Has(a.Stream) {
		err = fmt.Errorf("%w: %w", ErrInvalid, topic.NoAttributes(a.Stream))
	}
	return err
}

// TopicPrefix returns the prefix of partition streams. It is empty if no writer has ever started with a Kafka listener.
func (b *Broker) TopicPrefix(ctx context.Context) (topic.Prefix, error) {
	return b.prefix.Load(ctx, b.State())
}

// PrefixCache returns the cache behind TopicPrefix.
func (b *Broker) PrefixCache() *topic.PrefixCache { return &b.prefix }

// TopicLog returns the current writer's side of partitions, or nil without a writer.
func (b *Broker) TopicLog() topic.Log {
	if w := b.current.Load().writer; w != nil {
		return w.Topics()
	}
	return nil
}
