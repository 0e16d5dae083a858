package kafka

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/klauspost/crc32"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// fetchZstd is the first version of Fetch whose clients read zstd.
const fetchZstd = 10

// firstLackingCodec returns the Lacks of a client's fetch. KafkaJS includes only gzip, and no
// request says whether codecs were added.
func firstLackingCodec(version int16, clientID string) records.Codec {
	switch {
	case strings.Contains(clientID, "kafkajs"):
		return records.Snappy
	case version < fetchZstd:
		return records.Zstd
	}
	return 0
}

// fetchedBatch builds the batches of one partition from records with ascending offsets. Records need
// a batch for each codec, each log append time and each era.
type fetchedBatch struct {
	server *Server       // may be nil if no record has a codec
	lacks  records.Codec // see topics.FetchRequest
	err    error

	data  []byte
	count int

	// These describe the last batch, which has no header yet unless open is 0.
	start, open                     int
	firstOffset, firstTime, maxTime int64
	lastDelta                       int64
	attributes                      uint16
	codec                           records.Codec // to compress it with
	era                             int
}

// addMarker ends the batches with a transaction's commit marker, which moves a consumer past an offset without a
// record. An empty batch would make KafkaJS spin and kafka-go rewind.
func (b *fetchedBatch) addMarker(offset int64, now time.Time) {
	b.close()
	// The key is a version and the type "commit"; the value is a version and a coordinator epoch.
	b.add(&topic.Record{Offset: offset, Time: now.UnixNano(), Key: []byte{0, 0, 0, 1}, Value: make([]byte, 6)})
	b.attributes = transactionalBit | controlBit
}

func (b *fetchedBatch) add(r *topic.Record) {
	if r.Packed != nil {
		b.addPacked(r.Packed)
		return
	}
	at := r.Timestamp()
	if !b.canMerge(r, at) {
		b.begin(r.Offset, at, r.AppendTime)
		b.codec, b.era = r.Codec, r.Era()
	}
	b.lastDelta = r.Offset - b.firstOffset
	b.data = records.AppendWire(b.data, (*records.Record)(r), at-b.firstTime, b.lastDelta)
	b.open, b.count, b.maxTime = b.open+1, b.count+1, max(b.maxTime, at)
}

// canMerge reports whether the last batch can take a record, whose time is given in milliseconds.
func (b *fetchedBatch) canMerge(r *topic.Record, at int64) bool {
	if b.open == 0 || b.open >= records.MaxMerged {
		return false
	}
	deltaFits := r.Offset-b.firstOffset <= math.MaxInt32
	if !deltaFits || r.Codec != b.codec || r.Era() != b.era {
		return false
	}
	hasAppendTime := b.attributes&appendTimeBit != 0
	if hasAppendTime { // all its records share one time
		return r.AppendTime && at == b.firstTime
	}
	return !r.AppendTime
}

func (b *fetchedBatch) begin(offset, baseTime int64, appendTime bool) {
	b.close()
	b.start, b.data = len(b.data), append(b.data, make([]byte, batchHeaderBytes)...)
	b.firstOffset, b.firstTime, b.maxTime, b.attributes, b.codec = offset, baseTime, baseTime, 0, records.Uncompressed
	if appendTime {
		b.attributes = appendTimeBit
	}
}

func (b *fetchedBatch) readable(c records.Codec) bool { return b.lacks == 0 || c < b.lacks }

func (b *fetchedBatch) addPacked(p *records.Packed) {
	b.begin(p.Offset, p.BaseTime, p.AppendTime)
	if b.readable(p.Codec) {
		b.data, b.attributes = append(b.data, p.Data...), b.attributes|uint16(p.Codec)
	} else {
		plain, _, err := b.server.codecs.Decompress(b.data[len(b.data):], p.Codec, p.Data)
		if b.data = append(b.data, plain...); err != nil {
			b.err = fmt.Errorf("decompress the batch at offset %d: %w", p.Offset, err)
		}
	}
	b.lastDelta = p.Offsets() - 1
	b.open, b.count, b.maxTime = p.Count, b.count+p.Count, records.Millis(p.MaxTime)
	b.close()
}

// putHeader completes a batch of uncompressed records that have their producer's timestamps.
func putHeader(batch []byte, of *records.Packed) {
	b := fetchedBatch{
		data: batch, open: of.Count, firstOffset: of.Offset, lastDelta: of.Offsets() - 1,
		firstTime: of.BaseTime, maxTime: records.Millis(of.MaxTime),
	}
	b.close()
}

// compress gives rows their producer's codec again, if that makes them smaller.
func (b *fetchedBatch) compress() {
	at := b.start + batchHeaderBytes
	plain := b.data[at:]
	if b.codec == records.Uncompressed || !b.readable(b.codec) || len(plain) < minPackedBytes {
		return
	}
	buf := b.server.buffers.get(len(plain))
	defer b.server.buffers.put(buf)
	if out, err := b.server.compressor.Compress(buf, b.codec, plain); err == nil && len(out) < len(plain) {
		b.data, b.attributes = append(b.data[:at], out...), b.attributes|uint16(b.codec)
	}
}

// close fills in the last header.
func (b *fetchedBatch) close() {
	if b.open == 0 {
		return
	}
	b.compress()
	be, data := binary.BigEndian, b.data[b.start:]
	h := be.AppendUint32(be.AppendUint64(data[:0], uint64(b.firstOffset)), uint32(len(data)-batchLengthAt-4))
	h = append(h, "\xff\xff\xff\xff\x02\x00\x00\x00\x00"...) // leader epoch -1, magic, checksum
	h = be.AppendUint32(be.AppendUint16(h, b.attributes), uint32(b.lastDelta))
	h = be.AppendUint64(be.AppendUint64(h, uint64(b.firstTime)), uint64(b.maxTime))
	h = append(h, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"...) // no producer ID, epoch or sequence
	be.PutUint32(data[len(h):], uint32(b.open))
	be.PutUint32(data[batchChecksumAt:], crc32.Checksum(data[batchAttributesAt:], castagnoli))
	b.open = 0
}

func (b *fetchedBatch) finish() []byte {
	if b.close(); b.count == 0 {
		return []byte{} // some clients reject null
	}
	return b.data
}
