package localtier

import (
	"cmp"
	"fmt"

	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// A Kafka batch that exceeds a frame is stored in parts of one frame each, which are queued together.
// A crash or a takeover can keep only the first of them. Each part therefore has its own sequences,
// and is a batch of its own to the producer table, the mirror and salvage. A retry is cut at the same
// records, so it finds the stored parts and appends the others.

// cutBatch returns a request for each part. It completes copies of q.
func cutBatch(q request, b topic.Batch, buffer *topic.RowBuffer) (parts []*request) {
	var link *topic.Link
	if b.Producer != nil {
		link = &topic.Link{Sequence: b.Producer.Sequence, Records: int32(len(b.Records))}
	}
	for i := range b.Records {
		b.Records[i].Transaction = b.Transaction
	}
	rows := buffer.Rows(b.Records, link)
	for first := 0; first < len(rows) || parts == nil; {
		part, n := q, rowsInFrame(rows[first:], first > 0)
		part.rows = rows[first : first+n]
		part.partition = &partitionAppend{produced: true, closed: b.Closed, blocked: b.Blocked, more: b.More, burst: b.Burst, appendTime: n > 0 && b.Records[0].AppendTime}
		if part.partition.transaction = b.Transaction; b.Producer != nil {
			p := *b.Producer
			p.Sequence = (p.Sequence + int32(first)) & sequenceMask
			if n < len(rows) {
				rows[first] = topic.Rows(b.Records[first:first+1], &topic.Link{Sequence: p.Sequence, Records: int32(n), Continues: first > 0})[0]
			}
			part.Producer.Sequence, part.partition.producer = sequenceAfter(&p, n), &p
			part.partition.digest = &segment.RowsDigest{Sum: topic.SumContents(part.rows)}
		}
		parts, first = append(parts, &part), first+n
	}
	for i, part := range parts {
		part.partition.rest = parts[i+1:]
	}
	if len(parts) == 1 {
		parts[0].partition.packed = b.Packed
	}
	return parts
}

// rowsInFrame must never change, because another release may get the retry. It leaves a row that is
// too large to admitFrame.
func rowsInFrame(rows []segment.Row, addsLink bool) int {
	used := headBytes + producerBytes
	if addsLink {
		used += topic.LinkBytes
	}
	for i := range rows {
		if used += rowBytes(&rows[i]); used > segment.MaxFrameBytes {
			return max(i, 1)
		}
	}
	return len(rows)
}

// admitParts admits a part and those after it.
func (s *shardLog) admitParts(q *request) (frames [][]segment.Row, size int64, err error) {
	frames, size, err = s.admitFrame(nil, q)
	if p := q.partition.packed; p != nil {
		const frameBytes = 2 * (headBytes + producerBytes) // an upper bound, without the records
		if packed := int64(frameBytes + len(p.Data)); size+packed <= segment.MaxFrameBytes && p.Size <= segment.MaxFrameBytes {
			size = min(size, packed)
		} else { // an expanded frame must hold both
			q.partition.packed = nil
		}
	}
	if err != nil || len(q.partition.rest) == 0 {
		return frames, size, err
	}
	for _, part := range q.partition.rest {
		_, n, err := s.admitFrame(nil, part)
		if err != nil {
			return nil, 0, err
		}
		frames, size = append(frames, part.rows), size+n
	}
	if limit := min(2*s.segmentBytes(), s.cfg.MaxUnpublished); size > limit {
		err = fmt.Errorf("%w: the batch takes %d bytes, and this writer can queue %d; lower the producer's batch.size", ErrTooLarge, size, limit)
	}
	return frames, size, cmp.Or(err, s.pressure(s.now(), size))
}

// linkPart links a later part to the one before, and returns its frame's producer and digest.
func (q *request) linkPart(previous segment.Pos) (Producer, *segment.RowsDigest) {
	topic.SetPrevious(q.rows[0].Txn, previous)
	return q.Producer, q.partition.digest
}
