package partitions

import (
	"context"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/producerwindow"
)

// ErrProducerLimit refuses the batch of a producer that the window has no space for.
var ErrProducerLimit = topic.ErrProducerLimit

// OpenTransactions returns the transactions whose batches must stay in the producer window.
func (s *Shard) OpenTransactions(ctx context.Context) (producerwindow.Open, error) {
	heads, err := txn.ReadHeads(ctx, s.opts.State)
	if err != nil {
		return nil, err
	}
	open := producerwindow.Open{}
	for _, t := range heads.Running() {
		open[uint64(t.Number)] = true
	}
	return open, nil
}
