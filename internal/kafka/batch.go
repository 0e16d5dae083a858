package kafka

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/klauspost/crc32"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// The layout of a version 2 record batch. The length and the checksum cover what follows them.
const (
	batchLengthAt     = 8
	batchMagicAt      = 16
	batchChecksumAt   = 17
	batchAttributesAt = 21
	batchProducerAt   = 43
	batchCountAt      = 57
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
	// usualBatchBytes is the size of the records for which every compressed batch reserves memory. A
	// larger batch is decompressed again, with more.
	usualBatchBytes = segment.MaxFrameBytes
	// decompressCopies covers a growing output buffer and the codec's window.
	decompressCopies = 3
	// minPackedBytes of records are worth their compression.
	minPackedBytes = 1 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errShortBatch is shared, because a small request can cause it for many partitions.
var errShortBatch = refuse(codeInvalidRecord, "the partition's data is too short for a record batch")

var errDecompressedSize = refuse(codeMessageTooLarge, "the batch is too large after decompression; lower the producer's batch.size")

// batch is a produced batch with a valid header and checksum.
type batch struct {
	codec     records.Codec
	firstTime int64
	producer  *topic.Producer
	count     int
	headers   int // of all records; set by measure
	records   []byte
	packed    *records.Packed // nil unless consumers can be sent the compressed bytes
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

// isTransactional follows checkFraming.
func isTransactional(data []byte) bool { return data[batchAttributesAt+1]&transactionalBit != 0 }

// hasProducer reports whether data claims to be a batch of an idempotent producer.
func hasProducer(data []byte) bool {
	r := reader{rest: data}
	r.take(batchProducerAt)
	return r.fixed(8) >= 0 && !r.failed
}

// startsEpoch reports whether data claims to be the first batch of an idempotent producer's epoch.
func startsEpoch(data []byte) bool {
	r := reader{rest: data}
	r.take(batchProducerAt)
	return r.fixed(8) >= 0 && r.int16() >= 0 && r.int32() == 0 && !r.failed
}

func checkChecksum(data []byte) error {
	if binary.BigEndian.Uint32(data[batchChecksumAt:]) != crc32.Checksum(data[batchAttributesAt:], castagnoli) {
		return refuse(codeCorruptMessage, "the batch's checksum does not match; send it again")
	}
	return nil
}

// parseBatch follows checkFraming. Unless it is strict, it accepts two harmless faults that Kafka refuses.
func parseBatch(data []byte, strict bool) (b batch, _ error) {
	if err := checkChecksum(data); err != nil {
		return b, err
	}
	r := reader{rest: data[batchAttributesAt:]}
	attributes, lastDelta, firstTime, _ := r.int16(), r.int32(), r.fixed(8), r.fixed(8)
	producer := topic.Producer{ID: r.fixed(8), Epoch: r.int16(), Sequence: r.int32()}
	b = batch{codec: records.Codec(attributes & codecMask), firstTime: firstTime, count: int(r.int32())}
	b.records = r.rest
	switch {
	case attributes&controlBit != 0:
		return b, refuse(codeInvalidRecord, "clients cannot produce control batches")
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

// decompress replaces the records. It overwrites buffer, if that is large enough.
func (b *batch) decompress(d *records.Decompressor, buffer []byte) error {
	plain, portable, err := d.Decompress(buffer, b.codec, b.records)
	switch {
	case errors.Is(err, records.ErrTooLarge):
		return errDecompressedSize
	case errors.Is(err, records.ErrCodec):
		return refuse(codeUnsupportedCompressionType, "unknown compression type %d; use gzip, snappy, lz4 or zstd", b.codec)
	case err != nil:
		// The checksum was valid, so a retry would fail again. Clients retry CORRUPT_MESSAGE.
		return refuse(codeInvalidRecord, "cannot decompress the batch: %v", err)
	case portable && len(plain) >= minPackedBytes && len(b.records) <= len(plain)-len(plain)/8:
		b.packed = &records.Packed{Codec: b.codec, Data: b.records, Size: len(plain), BaseTime: b.firstTime}
	}
	b.records = plain
	return nil
}

// measure validates the uncompressed records without allocating, and returns what decode will allocate.
func (b *batch) measure(limit int64) (int64, error) {
	r, size, headerKeys := records.NewReader(b.records, b.firstTime), int64(0), int64(0)
	var record records.Record
	for i := range b.count {
		n := r.Next(&record)
		for range n {
			key, _ := r.Header()
			headerKeys += int64(len(key))
		}
		if !r.End() {
			return 0, refuse(codeInvalidRecord, "record %d of the batch is malformed", i)
		}
		b.headers += n
		if size += recordBytes + int64(n)*headerBytes; size > limit {
			return 0, refuse(codeMessageTooLarge, "the batch has too many records or headers; lower the producer's batch.size")
		}
	}
	if r.Left() > 0 {
		return 0, refuse(codeInvalidRecord, "the batch has %d bytes after its last record", r.Left())
	}
	if r.Irregular {
		b.packed = nil
	}
	return size + headerKeys, nil
}

// decode returns records that share b's bytes and m's memory. Call it only after measure.
func (b *batch) decode(m *batchMemory) []topic.Record {
	m.records, m.headers = slices.Grow(m.records[:0], b.count)[:b.count], slices.Grow(m.headers[:0], b.headers)[:b.headers]
	r, unused := records.NewReader(b.records, b.firstTime), m.headers
	var previous []topic.Header
	for i := range m.records {
		record := (*records.Record)(&m.records[i])
		record.Headers, record.AppendTime = nil, false
		if n := r.Next(record); n > 0 {
			record.Headers, unused = unused[:n:n], unused[n:]
			r.Headers(record.Headers, previous)
			previous = record.Headers
		}
	}
	return m.records
}

// batchMemory is reused from one batch to the next.
type batchMemory struct {
	plain   []byte
	records []topic.Record
	headers []topic.Header
}

func (m *batchMemory) bytes() int {
	return cap(m.plain) + cap(m.records)*recordBytes + cap(m.headers)*headerBytes
}
