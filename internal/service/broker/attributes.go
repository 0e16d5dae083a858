package broker

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// Expose prepares a row that was read for output; see topic.PrefixCache.Expose.
func (b *Broker) Expose(ctx context.Context, stream string, row *segment.Row) {
	if topic.Marked(row.Txn) {
		b.topics.prefix.Expose(ctx, b.state(), stream, row)
	}
}

// checkAttributes refuses keys and headers outside partitions. It precedes forwarding, because an
// owner of an older release would store them as a transaction ID.
func (b *Broker) checkAttributes(ctx context.Context, a *Append) error {
	if !slices.ContainsFunc(a.Rows, func(r segment.Row) bool { return topic.IsExplicit(r.Txn) }) {
		return nil
	}
	prefix, err := b.topicPrefix(ctx)
	if err == nil && !prefix.Has(a.Stream) {
		err = fmt.Errorf("%w: %w", ErrInvalid, topic.NoAttributes(a.Stream))
	}
	return err
}
