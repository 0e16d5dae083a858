package logcopy

import (
	"bytes"
	"math"

	"github.com/klauspost/crc32"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// convertedBytes ends a batch of converted messages.
const convertedBytes = 256 << 10

// message has format 0 or 1, which logs keep from before Kafka 0.11. The value of a compressed
// message is a set of messages.
type message struct {
	offset, timestamp int64
	magic             int8
	attributes        int16
	key, value        []byte
}

func parseMessage(entry []byte) (message, error) {
	r := kbin.Reader{Src: entry}
	m := message{offset: r.Int64(), timestamp: -1}
	r.Int32() // the length
	if r.Uint32() != crc32.ChecksumIEEE(r.Src) {
		return m, errChecksum
	}
	m.magic, m.attributes = r.Int8(), int16(r.Int8())&(codecMask|appendTimeBit)
	if m.magic == 1 {
		m.timestamp = r.Int64()
	}
	m.key, m.value = r.NullableBytes(), r.NullableBytes()
	if !r.Ok() || len(r.Src) > 0 || entry[magicAt] > 1 || m.offset < 0 {
		return m, errMalformed
	}
	return m, nil
}

func eachMessage(set []byte, visit func(message) error) error {
	for len(set) > 0 {
		entry, rest, err := cutEntry(set)
		if err != nil || entry == nil {
			return errMalformed
		}
		m, err := parseMessage(entry)
		if err == nil {
			err = visit(m)
		}
		if err != nil {
			return err
		}
		set = rest
	}
	return nil
}

func (s *scanner) addMessageSet(entry []byte) error {
	outer, err := parseMessage(entry)
	if err != nil {
		return err
	}
	codec := records.Codec(outer.attributes & codecMask)
	if codec == records.Uncompressed {
		return s.addMessage(outer)
	}
	if codec == records.LZ4 && outer.magic == 0 {
		outer.value = repairLZ4(outer.value)
	}
	set, _, err := decompressor.Decompress(nil, codec, outer.value)
	if err != nil {
		return err
	}
	var base int64
	if outer.magic == 1 { // offsets are relative, and the outer message has that of the last
		if err := eachMessage(set, func(m message) error { base = outer.offset - m.offset; return nil }); err != nil {
			return err
		}
	}
	return eachMessage(set, func(m message) error {
		if base < 0 || m.offset > outer.offset-base || m.attributes&codecMask != 0 {
			return errMalformed
		}
		m.offset, m.attributes = base+m.offset, outer.attributes
		if outer.attributes&appendTimeBit != 0 {
			m.timestamp = outer.timestamp
		}
		return s.addMessage(m)
	})
}

// repairLZ4 replaces the one-byte checksum of a frame's header, which format 0 computes wrongly.
// The message's own checksum covers the header.
func repairLZ4(frame []byte) []byte {
	const at = 6
	if len(frame) <= at {
		return frame
	}
	repaired := bytes.Clone(frame)
	for range 256 {
		if valid, _ := lz4.ValidFrameHeader(repaired); valid {
			break
		}
		repaired[at]++
	}
	return repaired
}

func (s *scanner) addMessage(m message) error {
	if s.overlaps(m.offset) {
		return errMalformed
	}
	if m.offset < s.from {
		return nil
	}
	b := &s.converted
	if !b.canTake(m) {
		if err := s.keepConverted(); err != nil {
			return err
		}
		b.RecordBatch = kmsg.RecordBatch{
			FirstOffset: m.offset, Attributes: m.attributes, FirstTimestamp: m.timestamp, MaxTimestamp: m.timestamp,
			PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		}
	}
	b.Records = records.AppendWire(b.Records, &records.Record{Key: m.key, Value: m.value}, m.timestamp-b.FirstTimestamp, m.offset-b.FirstOffset)
	b.NumRecords, b.LastOffsetDelta, b.MaxTimestamp = b.NumRecords+1, int32(m.offset-b.FirstOffset), max(b.MaxTimestamp, m.timestamp)
	s.skipTo(m.offset)
	s.next, s.records = m.offset+1, s.records+1
	return nil
}

func (b *batch) canTake(m message) bool {
	if b.NumRecords == 0 || b.Attributes != m.attributes {
		return false
	}
	if b.has(appendTimeBit) && b.MaxTimestamp != m.timestamp {
		return false
	}
	fits := b.NumRecords < records.MaxMerged && len(b.Records)+len(m.key)+len(m.value) <= convertedBytes
	return fits && m.offset-b.FirstOffset < math.MaxInt32
}

func (s *scanner) keepConverted() error {
	if s.converted.NumRecords == 0 {
		return nil
	}
	entry, err := s.converted.encode()
	s.kept, s.converted = append(s.kept, entry), batch{}
	return err
}
