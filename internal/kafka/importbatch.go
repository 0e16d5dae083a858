package kafka

import (
	"math"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// sourceBatch is a batch as another cluster stores it. Compaction may have removed any of its records.
// It may also have replaced the first timestamp with a delete horizon, which is then the base of the
// records' timestamps, and so needs no special case.
type sourceBatch struct {
	batch
	first, last int64 // offsets, which need not have a record
	appendTime  bool  // every record has maxTime
	maxTime     int64
	wireBytes   int
}

// parseSourceBatch parses the first batch of data.
func parseSourceBatch(data []byte) (b sourceBatch, _ error) {
	r := reader{rest: data}
	b.first = r.fixed(8)
	r.take(int64(r.int32()))
	data = data[:len(data)-len(r.rest)]
	if err := checkFraming(data); err != nil {
		return b, err
	}
	if err := checkChecksum(data); err != nil {
		return b, err
	}
	r = reader{rest: data[batchAttributesAt:]}
	attributes, lastDelta := r.int16(), int64(r.int32())
	b.firstTime, b.maxTime = r.fixed(8), r.fixed(8)
	r.take(batchCountAt - batchProducerAt)
	b.count = int(r.int32())
	b.records, b.wireBytes, b.last = r.rest, len(data), b.first+lastDelta
	b.codec, b.appendTime = records.Codec(attributes&codecMask), attributes&appendTimeBit != 0
	switch {
	case attributes&controlBit != 0:
		return b, refuse(codeInvalidRecord, "control batches cannot be imported")
	case b.first < 0 || b.last < b.first || b.last == math.MaxInt64 || b.count < 0:
		return b, refuse(codeInvalidRecord, "the batch declares %d records at the offsets %d to %d", b.count, b.first, b.last)
	}
	return b, nil
}

// decodeWithin is decode for the records in [from, to), which get the source's offsets and times.
func (b *sourceBatch) decodeWithin(m *batchMemory, from, to int64) (topic.Batch, error) {
	all, wire, previous := b.decode(m), reader{rest: b.records}, b.first-1
	kept := all[:0]
	for i := range all {
		r := &all[i]
		if r.Offset = b.first + nextOffsetDelta(&wire); r.Offset <= previous || r.Offset > b.last {
			return topic.Batch{}, refuse(codeInvalidRecord, "record %d of the batch at offset %d is out of order", i, b.first)
		}
		if previous = r.Offset; r.Offset < from || r.Offset >= to {
			continue
		}
		if b.appendTime {
			r.SetTimestamp(b.maxTime)
			r.AppendTime = true
		}
		kept = append(kept, *r)
	}
	out := topic.Batch{Records: kept, SentBytes: int64(b.wireBytes) * int64(len(kept)) / int64(b.count)}
	if len(kept) == b.count {
		out.Packed = b.packed // measure has dropped it if an offset is missing
	}
	return out, nil
}

// nextOffsetDelta skips a record that measure has validated.
func nextOffsetDelta(r *reader) int64 {
	record := reader{rest: r.take(r.varint())}
	record.take(1)  // attributes
	record.varint() // timestamp
	return record.varint()
}
