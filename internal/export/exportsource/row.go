package exportsource

import (
	"encoding/binary"
	"errors"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// FixedBytes is counted for each row and header, so that empty ones also fill a buffer or file.
const FixedBytes = 40

// The flags that start an encoded row.
const (
	newStreamFlag = 1 << iota
	inTopicFlag
)

var errBadRow = errors.New("an encoded row is malformed")

// Row is a row to export.
type Row struct {
	Stream  string
	Pos     segment.Pos
	Time    int64  // Unix nanoseconds
	Payload []byte // nil only for a tombstone
	Shard   segment.Shard

	// These are set for the partitions of topics. A nil key or header value is null.
	InTopic   bool
	Partition int32
	Offset    int64
	Key       []byte
	Headers   []topic.Header
}

// Size is the row's uncompressed size.
func (r *Row) Size() int {
	size := FixedBytes + len(r.Stream) + len(r.Payload) + len(r.Key)
	for _, h := range r.Headers {
		size += FixedBytes + len(h.Key) + len(h.Value)
	}
	return size
}

// Append encodes the row for a spill or a response. It omits the stream if the previous row has the same.
func (r *Row) Append(b []byte, previousStream string) []byte {
	flags := len(b)
	b = append(b, 0)
	if r.Stream != previousStream {
		b[flags] |= newStreamFlag
		b = appendText(b, r.Stream)
	}
	b = binary.AppendUvarint(b, uint64(r.Pos.Epoch))
	b = binary.AppendUvarint(b, uint64(r.Shard))
	b = binary.AppendUvarint(b, uint64(r.Pos.Seq))
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Time))
	b = appendNullable(b, r.Payload)
	if !r.InTopic {
		return b
	}
	b[flags] |= inTopicFlag
	b = binary.AppendUvarint(b, uint64(uint32(r.Partition)))
	b = binary.AppendUvarint(b, uint64(r.Offset))
	b = appendNullable(b, r.Key)
	b = binary.AppendUvarint(b, uint64(len(r.Headers)))
	for _, h := range r.Headers {
		b = appendNullable(appendText(b, h.Key), h.Value)
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))+1), text...)
}

// appendNullable writes the length plus one, or zero for nil.
func appendNullable(b, value []byte) []byte {
	if value == nil {
		return append(b, 0)
	}
	return append(binary.AppendUvarint(b, uint64(len(value))+1), value...)
}

// DecodeEach sets r to each row that Append wrote to data, and calls f. r must hold the preceding
// row, or be zero. Its bytes refer to data.
func (r *Row) DecodeEach(data []byte, f func(*Row) error) error {
	for d := (rowDecoder{data: data}); len(d.data) > 0; {
		d.decode(r)
		if d.malformed {
			return errBadRow
		}
		if err := f(r); err != nil {
			return err
		}
	}
	return nil
}

// rowDecoder returns zero values once it has found malformed data.
type rowDecoder struct {
	data      []byte
	malformed bool
}

func (d *rowDecoder) decode(r *Row) {
	flags := d.number()
	if flags&newStreamFlag != 0 {
		r.Stream = string(d.nullable())
	}
	r.Pos.Epoch, r.Shard, r.Pos.Seq = segment.Epoch(d.number()), segment.Shard(d.number()), segment.Seq(d.number())
	if timeBytes := d.take(8); timeBytes != nil {
		r.Time = int64(binary.LittleEndian.Uint64(timeBytes))
	}
	r.Payload = d.nullable()
	r.InTopic, r.Partition, r.Offset, r.Key, r.Headers = flags&inTopicFlag != 0, 0, 0, nil, r.Headers[:0]
	if !r.InTopic {
		return
	}
	r.Partition, r.Offset, r.Key = int32(d.number()), int64(d.number()), d.nullable()
	for left := d.number(); left > 0 && !d.malformed; left-- {
		r.Headers = append(r.Headers, topic.Header{Key: string(d.nullable()), Value: d.nullable()})
	}
}

func (d *rowDecoder) number() uint64 {
	value, n := binary.Uvarint(d.data)
	if n <= 0 {
		d.data, d.malformed = nil, true
		return 0
	}
	d.data = d.data[n:]
	return value
}

func (d *rowDecoder) take(n uint64) []byte {
	if n > uint64(len(d.data)) {
		d.data, d.malformed = nil, true
		return nil
	}
	value := d.data[:n:n]
	d.data = d.data[n:]
	return value
}

func (d *rowDecoder) nullable() []byte {
	n := d.number()
	if n == 0 {
		return nil
	}
	return d.take(n - 1)
}
