package topics

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// Kafka Streams deletes the records of a repartition topic as soon as it has committed their results.
// With mirroring, that delete could reach the bucket before the commit. A restore or a rebuild would
// then undo the transaction, and the application would have neither the records nor their results.

var errResultsUnpublished = fmt.Errorf("%w: the transactions that consumed these records are not in the bucket yet; repeat the request", broker.ErrUnpublished)

// postponedDelete is a request that timed out. A later one carries it out, so that the partition
// also shrinks if uploads always take longer than a request may wait.
type postponedDelete struct {
	topicID string
	before  int64
	barrier journal.Barrier
}

func (d *partitionDelete) deletesConsumed() bool {
	return strings.HasSuffix(d.Topic, streamops.RepartitionSuffix) && !d.FromImporter && d.Before > d.final().before
}

// awaitConsumers delays the deletes of consumed records until no rebuild can undo an earlier transaction.
func (s *Session) awaitConsumers(ctx context.Context, all partitionDeletes) {
	consumed, cuts := where(all, (*partitionDelete).deletesConsumed), s.broker.Parts().Cuts
	if len(consumed) == 0 || cuts == nil {
		return
	}
	barrier, err := cuts.Barrier(ctx)
	if err != nil {
		failAll(consumed, err)
		return
	}
	final, err := s.caller.AwaitFinal(ctx, barrier)
	if err != nil || final {
		failAll(consumed, err)
		return
	}
	consumed.each(ctx, func(ctx context.Context, d *partitionDelete) error { return d.postpone(ctx, barrier) })
}

// postpone limits the request to an earlier one that has become safe, and fails if there is none.
func (d *partitionDelete) postpone(ctx context.Context, barrier journal.Barrier) error {
	earlier, current := d.open.postponed.Load(), &postponedDelete{d.topicID, d.Before, barrier}
	pending := earlier != nil && earlier.topicID == d.topicID && earlier.before > d.final().before
	if !pending {
		d.open.postponed.Store(current)
		return errResultsUnpublished
	}
	final, err := earlier.barrier.Final(ctx)
	if err != nil {
		return err
	}
	if !final {
		return errResultsUnpublished
	}
	d.open.postponed.Store(current)
	if earlier.before < d.Before {
		d.limit = &earlier.before
	}
	return nil
}
