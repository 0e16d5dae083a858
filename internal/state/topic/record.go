package topic

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/segment"
)

// The special times of a record.
const (
	// NoTimestamp is Kafka's -1. It is stored like any other time.
	NoTimestamp = -int64(time.Millisecond)
	// InvalidTime stands for a produced timestamp that no row can hold.
	InvalidTime = math.MaxInt64
)

// Record is a row of a partition. A nil Key or Value is null, which differs from empty.
type Record struct {
	Offset  int64
	Time    int64 // Unix nanoseconds
	Key     []byte
	Value   []byte
	Headers []Header
	// Txn is the transaction ID of a native append. Kafka clients do not see it.
	Txn []byte
	// AppendTime means that the writer sets Time, as for Kafka's LogAppendTime.
	AppendTime bool
}

// Header is one of a record's ordered headers. Keys may repeat, and a nil Value is null.
type Header struct {
	Key   string
	Value []byte
}

// Link is stored in the first row of an idempotent producer's batch, so that an owner can find the
// producer's earlier batches.
type Link struct {
	Sequence, Records int32
	// Previous is the first row of the batch before, or zero if the producer's epoch starts here.
	Previous segment.Pos
	// Continues marks the later parts of a batch that exceeds a frame.
	Continues bool
}

// The attributes of a record are stored in its row's Txn. docs/kafka-internals.md has the layout. The
// offset and the link have fixed places, so that a writer can set them while it holds its lock.
const (
	marker     = "\xffKR\x01" // the last byte is the version
	flagsAt    = len(marker)
	offsetAt   = flagsAt + 1
	linkAt     = offsetAt + 8
	previousAt = linkAt + 8
	// LinkBytes is what a link adds to a row.
	LinkBytes    = 20
	continuesBit = 1 << 31 // in a link's count of records
)

const (
	hasKey = 1 << iota
	nullValue
	hasHeaders
	hasLink
	appendTime
	knownFlags = appendTime<<1 - 1
)

var le = binary.LittleEndian

// Row returns the row that stores r. It shares r.Value.
func (r *Record) Row() segment.Row { return Rows([]Record{*r}, nil)[0] }

// Rows returns the rows that store records. They share the values. The first row gets the link, if
// there is one.
func Rows(records []Record, link *Link) []segment.Row {
	size := LinkBytes
	for i := range records {
		size += records[i].attributeBytes()
	}
	rows, buf := make([]segment.Row, len(records)), make([]byte, 0, size)
	for i := range records {
		r, start := &records[i], len(buf)
		buf, link = r.appendAttributes(buf, link), nil
		rows[i] = segment.Row{Time: r.Time, Txn: buf[start:len(buf):len(buf)], Payload: r.Value}
	}
	return rows
}

// attributeBytes is an upper bound, without a link.
func (r *Record) attributeBytes() int {
	n := linkAt + textBytes(len(r.Key)) + textBytes(len(r.Headers)) + len(r.Txn)
	for _, h := range r.Headers {
		n += textBytes(len(h.Key)) + textBytes(len(h.Value)+1)
	}
	return n
}

func textBytes(n int) int { return n + bits.Len(uint(n))/7 + 1 }

func (r *Record) appendAttributes(dst []byte, link *Link) []byte {
	start := len(dst)
	dst = le.AppendUint64(append(append(dst, marker...), 0), uint64(r.Offset))
	var flags byte
	if link != nil {
		flags |= hasLink
		count := uint32(link.Records)
		if link.Continues {
			count |= continuesBit
		}
		dst = le.AppendUint32(le.AppendUint32(dst, uint32(link.Sequence)), count)
		dst = le.AppendUint64(le.AppendUint32(dst, uint32(link.Previous.Epoch)), uint64(link.Previous.Seq))
	}
	if r.AppendTime {
		flags |= appendTime
	}
	if r.Key != nil {
		flags |= hasKey
		dst = append(binary.AppendUvarint(dst, uint64(len(r.Key))), r.Key...)
	}
	if r.Value == nil {
		flags |= nullValue
	}
	if len(r.Headers) > 0 {
		flags |= hasHeaders
		dst = binary.AppendUvarint(dst, uint64(len(r.Headers)))
	}
	for _, h := range r.Headers {
		dst = append(binary.AppendUvarint(dst, uint64(len(h.Key))), h.Key...)
		if h.Value == nil {
			dst = append(dst, 0)
		} else {
			dst = append(binary.AppendUvarint(dst, uint64(len(h.Value))+1), h.Value...)
		}
	}
	dst[start+flagsAt] = flags
	return append(dst, r.Txn...)
}

// FromRow returns the record that a row of a partition stores. It shares the row's bytes. For a row
// without attributes, numbered is false and the record is Native(row).
func FromRow(row segment.Row) (r Record, numbered bool) {
	if !r.Decode(&row) {
		return Native(row), false
	}
	return r, true
}

// Decode is FromRow without its copies. If it reports false, r is undefined.
func (r *Record) Decode(row *segment.Row) (numbered bool) {
	if !Marked(row.Txn) || row.Txn[flagsAt]&^knownFlags != 0 {
		return false
	}
	flags, d := row.Txn[flagsAt], decoder{rest: row.Txn[linkAt:]}
	r.Offset, r.AppendTime = int64(le.Uint64(row.Txn[offsetAt:])), flags&appendTime != 0
	r.Time, r.Key, r.Value, r.Headers = row.Time, nil, row.Payload, nil
	if flags&hasLink != 0 {
		d.take(LinkBytes)
	}
	if flags&hasKey != 0 {
		r.Key = d.take(d.number())
	}
	if flags&nullValue != 0 {
		r.Value = nil
	} else if r.Value == nil {
		r.Value = []byte{}
	}
	if flags&hasHeaders != 0 {
		r.Headers = d.headers()
	}
	if r.Txn = d.rest; len(r.Txn) == 0 {
		r.Txn = nil
	}
	return !d.failed && r.Offset >= 0 && (r.Value != nil || len(row.Payload) == 0)
}

// Native returns the record for a row whose Txn is not attributes, whatever it looks like. Its
// offset is -1, and its value is never null.
func Native(row segment.Row) Record {
	r := Record{Offset: -1, Time: row.Time, Value: row.Payload, Txn: row.Txn}
	if r.Value == nil {
		r.Value = []byte{}
	}
	return r
}

// Marked reports whether txn starts as attributes do.
func Marked(txn []byte) bool { return len(txn) >= linkAt && string(txn[:flagsAt]) == marker }

// LinkOf returns the link in a row's attributes, if it has one.
func LinkOf(txn []byte) (Link, bool) {
	if !Marked(txn) || txn[flagsAt]&hasLink == 0 || len(txn) < linkAt+LinkBytes {
		return Link{}, false
	}
	count := le.Uint32(txn[linkAt+4:])
	return Link{
		Sequence: int32(le.Uint32(txn[linkAt:])), Records: int32(count &^ continuesBit), Continues: count&continuesBit != 0,
		Previous: segment.Pos{Epoch: segment.Epoch(le.Uint32(txn[previousAt:])), Seq: segment.Seq(le.Uint64(txn[previousAt+4:]))},
	}, true
}

// SetOffset changes attributes that Rows made.
func SetOffset(txn []byte, offset int64) { le.PutUint64(txn[offsetAt:], uint64(offset)) }

// SetPrevious changes attributes that Rows made with a link.
func SetPrevious(txn []byte, at segment.Pos) {
	le.PutUint32(txn[previousAt:], uint32(at.Epoch))
	le.PutUint64(txn[previousAt+4:], uint64(at.Seq))
}

// SameContent compares everything but the offset and the time.
func (r *Record) SameContent(o *Record) bool {
	return sameBytes(r.Key, o.Key) && sameBytes(r.Value, o.Value) && bytes.Equal(r.Txn, o.Txn) &&
		slices.EqualFunc(r.Headers, o.Headers, func(a, b Header) bool { return a.Key == b.Key && sameBytes(a.Value, b.Value) })
}

// SumContents hashes what SameContent compares, of rows that Rows made. The result is stored.
func SumContents(rows []segment.Row) uint64 {
	var d xxhash.Digest
	d.Reset()
	var head [9]byte
	for i := range rows {
		flags, rest := rows[i].Txn[flagsAt], rows[i].Txn[linkAt:]
		if flags&hasLink != 0 {
			rest = rest[LinkBytes:]
		}
		head[0] = flags &^ (hasLink | appendTime)
		le.PutUint32(head[1:], uint32(len(rest)))
		le.PutUint32(head[5:], uint32(len(rows[i].Payload)))
		for _, b := range [...][]byte{head[:], rest, rows[i].Payload} {
			_, _ = d.Write(b) // it cannot fail
		}
	}
	return d.Sum64()
}

func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.failed = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) take(n uint64) (b []byte) {
	if n > uint64(len(d.rest)) {
		d.failed = true
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}

func (d *decoder) headers() []Header {
	n := d.number()
	if n == 0 || n > uint64(len(d.rest))/2 {
		d.failed = true
		return nil
	}
	headers := make([]Header, n)
	for i := 0; i < len(headers) && !d.failed; i++ {
		headers[i].Key = string(d.take(d.number()))
		if size := d.number(); size > 0 {
			headers[i].Value = d.take(size - 1)
		}
	}
	return headers
}
