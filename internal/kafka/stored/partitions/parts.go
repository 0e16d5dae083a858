package partitions

import (
	"encoding/binary"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// A Kafka batch that exceeds a frame is stored in parts of one frame each, which are queued together.
// A crash or a takeover can keep only the first of them. Each part therefore has its own sequences,
// and is a batch of its own to the producer table, the mirror and salvage. A retry is cut at the same
// records, so it finds the stored parts and appends the others.

// CutBatch returns the first part of a batch, whose Rest has the others. Their rows are stored in buffer.
// Producers in different namespaces are unrelated.
func CutBatch(stream, namespace string, b topic.Batch, buffer *topic.RowBuffer) *Append {
	var link *topic.Link
	var name string
	if b.Producer != nil {
		link = &topic.Link{Sequence: b.Producer.Sequence, Records: int32(len(b.Records))}
		name = producerName(namespace, b.Producer.ID, stream)
	}
	for i := range b.Records {
		b.Records[i].Transaction = b.Transaction
		if b.Records[i].AppendTime {
			b.Records[i].Distant = 0 // Shard.Number replaces the time
		}
	}
	rows := buffer.Rows(b.Records, link)
	var parts []*Append
	for first := 0; first < len(rows) || parts == nil; {
		n := rowsInFrame(rows[first:], first > 0)
		part := &Append{
			Stream: stream, Rows: rows[first : first+n], ProducerName: name,
			Blocked: b.Blocked, More: b.More, Burst: b.Burst,
			produced: true, closed: b.Closed, transaction: b.Transaction, appendTime: n > 0 && b.Records[0].AppendTime,
		}
		if b.Producer != nil {
			p := *b.Producer
			p.Sequence = (p.Sequence + int32(first)) & sequenceMask
			if n < len(rows) {
				rows[first] = topic.Rows(b.Records[first:first+1], &topic.Link{Sequence: p.Sequence, Records: int32(n), Continues: first > 0})[0]
			}
			part.Sequence, part.producer = sequenceAfter(&p, n), &p
			part.Digest = &segment.RowsDigest{Sum: topic.SumContents(part.Rows), Assigned: int64(b.Transaction)}
		}
		parts, first = append(parts, part), first+n
	}
	if len(parts) == 1 {
		parts[0].Packed, parts[0].sentBytes = packedForm(&b), b.SentBytes
		return parts[0]
	}
	shareOf := (&segment.Batch{Rows: rows, SentBytes: b.SentBytes}).SentShares()
	for i, part := range parts {
		part.Rest, part.sentBytes = parts[i+1:], shareOf(part.Rows)
	}
	return parts[0]
}

// packedForm returns nil for a batch with a distant timestamp. Earlier releases would expand it to other
// rows, and report the frame as corrupt.
func packedForm(b *topic.Batch) *segment.Packed {
	for i := 0; b.Packed != nil && i < len(b.Records); i++ {
		if b.Records[i].Distant != 0 {
			return nil
		}
	}
	return b.Packed
}

// rowsInFrame returns how many rows the next part has. Its sizes must never change, because another
// release may get the retry. A row that is too large gets a part of its own, which the log refuses.
func rowsInFrame(rows []segment.Row, addsLink bool) int {
	const (
		frameOverhead = 1 + segment.MaxStreamName + segment.MaxProducerName + 5*binary.MaxVarintLen64
		rowOverhead   = 3 * binary.MaxVarintLen64
	)
	used := frameOverhead
	if addsLink {
		used += topic.LinkBytes
	}
	for i := range rows {
		used += rowOverhead + len(rows[i].Txn) + len(rows[i].Payload)
		if used > segment.MaxFrameBytes {
			return max(i, 1)
		}
	}
	return len(rows)
}

// LinkTo records in a part's first row where the producer's previous part or batch starts.
func (a *Append) LinkTo(previous segment.Pos) { topic.SetPrevious(a.Rows[0].Txn, previous) }
