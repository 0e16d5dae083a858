package localtier

import (
	"cmp"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/segment"
)

// partRequest returns the request for one part of a Kafka batch; see partitions.CutBatch.
func partRequest(part *partitions.Append, ack Ack) *request {
	return &request{
		AppendOptions: AppendOptions{Ack: ack, ExactTimes: true, Producer: Producer{ID: part.ProducerName, Sequence: part.Sequence}},
		stream:        part.Stream, rows: part.Rows, partition: part,
	}
}

// packed returns the records that are stored in place of a Kafka batch's rows, or nil.
func (q *request) packed() *segment.Packed {
	if !q.partition.Produced() {
		return nil
	}
	return q.partition.Packed
}

// admitParts admits a part of a Kafka batch and those after it, each as one frame.
func (a *admission) admitParts(q *request) ([][]segment.Row, int64, error) {
	frames, size, err := a.admit(nil, q)
	if err != nil {
		return nil, 0, err
	}
	q.partition.Packed, size = packIfFits(q.partition.Packed, size)
	if len(q.partition.Rest) == 0 {
		return frames, size, nil
	}
	for _, part := range q.partition.Rest {
		_, n, err := a.admit(nil, partRequest(part, q.Ack))
		if err != nil {
			return nil, 0, err
		}
		frames, size = append(frames, part.Rows), size+n
	}
	if limit := min(a.maxQueued(), a.cfg.MaxUnpublished); size > limit {
		err = fmt.Errorf("%w: the batch takes %d bytes, and this writer can queue %d; lower the producer's batch.size", ErrTooLarge, size, limit)
	}
	return frames, size, cmp.Or(err, a.pressure(a.Now(), size))
}

// packIfFits takes a frame's size as rows. It returns p, or nil if the rows must be stored, and the resulting size.
func packIfFits(p *segment.Packed, size int64) (*segment.Packed, int64) {
	if p == nil {
		return nil, size
	}
	const frameBytes = 2 * (headBytes + producerBytes) // an upper bound, without the records
	packed := int64(frameBytes + len(p.Data))
	if size+packed > segment.MaxFrameBytes || p.Size > segment.MaxFrameBytes { // an expanded frame must hold both
		return nil, size
	}
	return p, min(size, packed)
}
