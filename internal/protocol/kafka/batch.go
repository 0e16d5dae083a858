package kafka

import (
	"encoding/binary"
	"math"
	"math/bits"
	"time"

	"github.com/klauspost/crc32"

	"github.com/strandline/strandline/internal/state/topic"
)

// The layout of a version 2 record batch. The length and the checksum cover what follows them.
const (
	batchLengthAt     = 8
	batchMagicAt      = 16
	batchChecksumAt   = 17
	batchAttributesAt = 21
	batchProducerAt   = 43
	batchHeaderBytes  = 61

	codecMask        = 0x07
	appendTimeBit    = 0x08
	transactionalBit = 0x10
	controlBit       = 0x20
)

const (
	// A decoded record and its row take recordBytes apart from their contents, and a header headerBytes.
	recordBytes = 224
	headerBytes = 48
	// maxDecodedBytes limits these for a batch of the usual size. It allows a 1 MiB batch of empty records.
	maxDecodedBytes = 40 << 20
	// maxMillis is the last timestamp that fits a row's nanoseconds, in the year 2262.
	maxMillis = math.MaxInt64 / int64(time.Millisecond)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errShortBatch is shared, because a small request can cause it for many partitions.
var errShortBatch = refuse(codeInvalidRecord, "the partition's data is too short for a record batch")

// batch is a produced batch with a valid header and checksum.
type batch struct {
	codec     codec
	firstTime int64
	producer  *topic.Producer
	count     int
	headers   int64 // of all records; set by measure
	records   []byte
}

// checkFraming accepts exactly one batch, as Kafka does since Produce version 3.
func checkFraming(data []byte) error {
	if len(data) <= batchMagicAt {
		return errShortBatch
	}
	switch size := batchLengthAt + 4 + int64(int32(binary.BigEndian.Uint32(data[batchLengthAt:]))); {
	case data[batchMagicAt] < 2:
		return refuse(codeInvalidRecord, "message format %d is not supported; configure the client for Kafka 0.11 or later", data[batchMagicAt])
	case data[batchMagicAt] > 2 || size < batchHeaderBytes:
		return refuse(codeCorruptMessage, "the batch declares format %d and %d bytes", data[batchMagicAt], size)
	case size > int64(len(data)):
		return errShortBatch
	case size < int64(len(data)):
		return refuse(codeInvalidRecord, "a request may have only one record batch per partition")
	}
	return nil
}

// startsEpoch reports whether data claims to be the first batch of an idempotent producer's epoch.
func startsEpoch(data []byte) bool {
	r := reader{rest: data}
	r.take(batchProducerAt)
	return r.fixed(8) >= 0 && r.int16() >= 0 && r.int32() == 0 && !r.failed
}

// parseBatch follows checkFraming. Unless it is strict, it accepts two harmless faults that Kafka refuses.
func parseBatch(data []byte, strict bool) (b batch, _ error) {
	if binary.BigEndian.Uint32(data[batchChecksumAt:]) != crc32.Checksum(data[batchAttributesAt:], castagnoli) {
		return b, refuse(codeCorruptMessage, "the batch's checksum does not match; send it again")
	}
	r := reader{rest: data[batchAttributesAt:]}
	attributes, lastDelta, firstTime, _ := r.int16(), r.int32(), r.fixed(8), r.fixed(8)
	producer := topic.Producer{ID: r.fixed(8), Epoch: r.int16(), Sequence: r.int32()}
	b = batch{codec: codec(attributes & codecMask), firstTime: firstTime, count: int(r.int32())}
	b.records = r.rest
	switch {
	case attributes&controlBit != 0:
		return b, refuse(codeInvalidRecord, "clients cannot produce control batches")
	case attributes&transactionalBit != 0:
		return b, errTransactions
	case b.count < 1 || int(lastDelta) != b.count-1:
		return b, refuse(codeInvalidRecord, "the batch declares %d records and the last offset delta %d", b.count, lastDelta)
	case strict && binary.BigEndian.Uint64(data) != 0:
		return b, refuse(codeInvalidRecord, "the batch's base offset must be 0")
	case producer.ID < 0:
	case strict && producer.Sequence < 0:
		return b, refuse(codeInvalidRecord, "the batch has a producer ID, but no sequence")
	case producer.Epoch < 0 || producer.Sequence < 0:
		// Without a sequence there is nothing to deduplicate.
	default:
		b.producer = &producer
	}
	return b, nil
}

// measure validates the uncompressed records without allocating, and returns what decode will allocate.
func (b *batch) measure(limit int64) (int64, error) {
	r, size, headerKeys := reader{rest: b.records}, int64(0), int64(0)
	for i := range b.count {
		_, headers, n := b.readRecord(&r)
		for j := int64(0); j < n && !headers.failed; j++ {
			key, _ := readRecordHeader(&headers)
			headerKeys += int64(len(key))
		}
		if r.failed || headers.failed || n < 0 || len(headers.rest) > 0 {
			return 0, refuse(codeInvalidRecord, "record %d of the batch is malformed", i)
		}
		b.headers += n
		if size += recordBytes + n*headerBytes; size > limit {
			return 0, refuse(codeMessageTooLarge, "the batch has too many records or headers; lower the producer's batch.size")
		}
	}
	if len(r.rest) > 0 {
		return 0, refuse(codeInvalidRecord, "the batch has %d bytes after its last record", len(r.rest))
	}
	return size + headerKeys, nil
}

// decode returns records that share b's bytes. Call it only after measure.
func (b *batch) decode() []topic.Record {
	r, records := reader{rest: b.records}, make([]topic.Record, b.count)
	var previous []topic.Header
	unused := make([]topic.Header, b.headers)
	for i := range records {
		record, headers, n := b.readRecord(&r)
		if record.Time > maxMillis || record.Time < -maxMillis {
			record.Time = topic.InvalidTime
		} else {
			record.Time *= int64(time.Millisecond)
		}
		if n > 0 {
			record.Headers, unused = unused[:n:n], unused[n:]
		}
		for j := range record.Headers {
			key, value := readRecordHeader(&headers)
			if j < len(previous) && previous[j].Key == string(key) { // the usual case needs no allocation
				record.Headers[j] = topic.Header{Key: previous[j].Key, Value: value}
			} else {
				record.Headers[j] = topic.Header{Key: string(key), Value: value}
			}
		}
		records[i], previous = record, record.Headers
	}
	return records
}

// readRecord returns a record with its time in milliseconds, and its n unread headers.
func (b *batch) readRecord(batch *reader) (record topic.Record, headers reader, n int64) {
	r := reader{rest: batch.take(batch.varint())}
	r.take(1) // attributes
	record.Time = b.firstTime + r.varint()
	r.varint() // the offset delta; the writer numbers records
	record.Key = r.nullable(r.varint())
	record.Value = r.nullable(r.varint())
	n = r.varint()
	return record, r, n
}

func readRecordHeader(r *reader) (key, value []byte) {
	key = r.take(r.varint())
	return key, r.nullable(r.varint())
}

// fetchedBatch builds an uncompressed batch from records with consecutive offsets. Records with a log
// append time need a batch for each time.
type fetchedBatch struct {
	data                            []byte
	count                           int
	closedBytes, closedRecords      int // of the batches before the last
	firstOffset, firstTime, maxTime int64
	attributes                      uint16
}

// gapMarker returns a transaction's commit marker, which moves a consumer past an offset without a
// record. An empty batch would make KafkaJS spin and kafka-go rewind.
func gapMarker(offset int64, now time.Time) fetchedBatch {
	b := fetchedBatch{attributes: transactionalBit | controlBit}
	// The key is a version and the type "commit"; the value is a version and a coordinator epoch.
	b.add(&topic.Record{Offset: offset, Time: now.UnixNano(), Key: []byte{0, 0, 0, 1}, Value: make([]byte, 6)})
	return b
}

func (b *fetchedBatch) add(r *topic.Record) {
	at, out := millis(r.Time), b.data
	if b.count > 0 && (r.AppendTime != (b.attributes&appendTimeBit != 0) || r.AppendTime && at != b.firstTime) {
		b.closedBytes, b.closedRecords, b.attributes = len(b.finish()), b.count, 0
	}
	if r.AppendTime {
		b.attributes = appendTimeBit
	}
	delta := int64(b.count - b.closedRecords)
	if delta == 0 {
		b.firstOffset, b.firstTime, b.maxTime, out = r.Offset, at, at, append(out, make([]byte, batchHeaderBytes)...)
	}
	size := 1 + varintBytes(at-b.firstTime) + varintBytes(delta) + contentBytes(r)
	if need := size + binary.MaxVarintLen32; cap(out)-len(out) < need {
		out = append(make([]byte, 0, 2*len(out)+need), out...)
	}
	out = append(binary.AppendVarint(out, int64(size)), 0)
	out = binary.AppendVarint(binary.AppendVarint(out, at-b.firstTime), delta)
	out = append(binary.AppendUvarint(out, nullableLength(r.Key)), r.Key...)
	out = append(binary.AppendUvarint(out, nullableLength(r.Value)), r.Value...)
	out = binary.AppendVarint(out, int64(len(r.Headers)))
	for _, h := range r.Headers {
		out = append(binary.AppendVarint(out, int64(len(h.Key))), h.Key...)
		out = append(binary.AppendUvarint(out, nullableLength(h.Value)), h.Value...)
	}
	b.data, b.count, b.maxTime = out, b.count+1, max(b.maxTime, at)
}

// finish fills in the last header.
func (b *fetchedBatch) finish() []byte {
	if b.count == 0 {
		return []byte{} // some clients reject null
	}
	be, data, count := binary.BigEndian, b.data[b.closedBytes:], b.count-b.closedRecords
	h := be.AppendUint32(be.AppendUint64(data[:0], uint64(b.firstOffset)), uint32(len(data)-batchLengthAt-4))
	h = append(h, "\xff\xff\xff\xff\x02\x00\x00\x00\x00"...) // leader epoch -1, magic, checksum
	h = be.AppendUint32(be.AppendUint16(h, b.attributes), uint32(count-1))
	h = be.AppendUint64(be.AppendUint64(h, uint64(b.firstTime)), uint64(b.maxTime))
	h = append(h, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"...) // no producer ID, epoch or sequence
	be.PutUint32(data[len(h):], uint32(count))
	be.PutUint32(data[batchChecksumAt:], crc32.Checksum(data[batchAttributesAt:], castagnoli))
	return b.data
}

// millis rounds down.
func millis(nanos int64) int64 { return nanos/1e6 + (nanos%1e6)>>63 }

// nullableLength returns a field's length, or -1 for null, in zigzag form.
func nullableLength(b []byte) uint64 {
	if b == nil {
		return 1
	}
	return uint64(len(b)) << 1
}

// contentBytes is the encoded size of a record's key, value and headers. The lengths -1 and 0 both take one byte.
func contentBytes(r *topic.Record) int {
	field := func(n int) int { return varintBytes(int64(n)) + n }
	n := field(len(r.Key)) + field(len(r.Value)) + varintBytes(int64(len(r.Headers)))
	for _, h := range r.Headers {
		n += field(len(h.Key)) + field(len(h.Value))
	}
	return n
}

func varintBytes(v int64) int { return (9*bits.Len64(uint64(v<<1^v>>63)|1) + 64) >> 6 } // 9/64 approximates 1/7
