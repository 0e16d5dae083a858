package broker

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/topic"
)

// Produce is a batch for one partition.
type Produce struct {
	Topic     string
	Partition int32
	topic.Batch
	// WireBytes is the batch's size as it was sent, which the topic's max.message.bytes limits.
	WireBytes int
}

// Produce enqueues a batch at its partition's leader, after those of earlier calls, and returns
// without waiting for the disk. Under backpressure it blocks until ctx ends. It keeps none of the
// records' bytes.
//
// After an error, nothing was stored. Its kinds are ErrNoTopic, access.ErrForbidden,
// topic.ErrSequence, topic.ErrProducerEpoch, localtier.ErrTooLarge, localtier.ErrInvalid,
// localtier.ErrBackpressure, those of Moved and LogStopped, and those of the catalog and the bucket.
func (s *Session) Produce(ctx context.Context, p Produce) (topic.Pending, error) {
	return nil, errors.ErrUnsupported
}
