package logcopy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/klauspost/crc32"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// The layout of a record batch. Older messages have their length and magic byte in the same places.
const (
	lengthAt     = 8
	lengthEnd    = 12
	magicAt      = 16
	checksumAt   = 17
	attributesAt = 21

	codecMask        = 0x07
	appendTimeBit    = 0x08
	transactionalBit = 0x10
	controlBit       = 0x20
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	decompressor = records.Decompressor{Limit: 64 << 20} // the most that the target accepts
	compressor   records.Compressor

	errChecksum  = errors.New("its checksum does not match")
	errMalformed = errors.New("it is malformed")
)

// cutEntry splits off the first batch or message. The entry is nil if it is incomplete.
func cutEntry(data []byte) (entry, rest []byte, _ error) {
	if len(data) < lengthEnd {
		return nil, data, nil
	}
	size := lengthEnd + int64(int32(binary.BigEndian.Uint32(data[lengthAt:])))
	if size <= magicAt {
		return nil, nil, errMalformed
	}
	if size > int64(len(data)) {
		return nil, data, nil
	}
	return data[:size], data[size:], nil
}

type batch struct{ kmsg.RecordBatch }

func parseBatch(entry []byte) (b batch, _ error) {
	if entry[magicAt] != 2 {
		return b, fmt.Errorf("it has the unknown format %d", entry[magicAt])
	}
	if b.ReadFrom(entry) != nil {
		return b, errMalformed
	}
	if uint32(b.CRC) != crc32.Checksum(entry[attributesAt:], castagnoli) {
		return b, errChecksum
	}
	validOffsets := b.FirstOffset >= 0 && b.LastOffsetDelta >= 0 && b.FirstOffset < math.MaxInt64-int64(b.LastOffsetDelta)
	if !validOffsets || b.NumRecords < 0 || b.NumRecords-1 > b.LastOffsetDelta {
		return b, errMalformed
	}
	return b, nil
}

func (b *batch) end() int64           { return b.FirstOffset + int64(b.LastOffsetDelta) + 1 }
func (b *batch) has(bit int16) bool   { return b.Attributes&bit != 0 }
func (b *batch) codec() records.Codec { return records.Codec(b.Attributes & codecMask) }

// each visits the records in order. A record is valid only during its visit.
func (b *batch) each(visit func(*kmsg.Record)) (err error) {
	plain := b.Records
	if b.codec() != records.Uncompressed && b.NumRecords > 0 {
		if plain, _, err = decompressor.Decompress(nil, b.codec(), plain); err != nil {
			return err
		}
	}
	var r kmsg.Record
	previous := int32(-1)
	for range b.NumRecords {
		size, n := binary.Varint(plain)
		if n <= 0 || size < 0 || size > int64(len(plain)-n) {
			return errMalformed
		}
		if r.UnsafeReadFrom(plain[:n+int(size)]) != nil || r.OffsetDelta <= previous || r.OffsetDelta > b.LastOffsetDelta {
			return errMalformed
		}
		plain, previous = plain[n+int(size):], r.OffsetDelta
		visit(&r)
	}
	return nil
}

// encode compresses the records, and sets the length and the checksum.
func (b batch) encode() (_ []byte, err error) {
	if b.codec() != records.Uncompressed {
		if b.Records, err = compressor.Compress(nil, b.codec(), b.Records); err != nil {
			return nil, err
		}
	}
	b.Magic = 2
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[lengthAt:], uint32(len(out)-lengthEnd))
	binary.BigEndian.PutUint32(out[checksumAt:], crc32.Checksum(out[attributesAt:], castagnoli))
	return out, nil
}
