package topic

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// NoTimestamp is Kafka's -1. It is stored like any other time.
const NoTimestamp = -int64(time.Millisecond)

// Record is a row of a partition.
type Record records.Record

// Timestamp returns the record's Kafka timestamp.
func (r *Record) Timestamp() int64 { return (*records.Record)(r).Timestamp() }

// SetTimestamp accepts any Kafka timestamp.
func (r *Record) SetTimestamp(millis int64) { (*records.Record)(r).SetTimestamp(millis) }

// Era is 0 for an ordinary timestamp, and the sign of a distant one. A fetched batch has only one era,
// because the differences between its timestamps would otherwise overflow in clients.
func (r *Record) Era() int { return cmp.Compare(r.Distant, 0) }

// Header is one of a record's headers.
type Header = records.Header

// Link is stored in the first row of an idempotent producer's batch, so that an owner can find the
// producer's earlier batches.
type Link struct {
	Sequence, Records int32
	// Previous is the first row of the batch before, or zero if the producer's epoch starts here.
	Previous segment.Pos
	// Continues marks the later parts of a batch that exceeds a frame.
	Continues bool
}

const (
	// LinkBytes is what a link adds to a row.
	LinkBytes    = records.LinkBytes
	previousAt   = records.LinkAt + 8
	continuesBit = 1 << 31 // in a link's count of records
)

var le = binary.LittleEndian

// Row returns the row that stores r. It shares r.Value.
func (r *Record) Row() segment.Row { return Rows([]Record{*r}, nil)[0] }

// Rows returns the rows that store records. They share the values. The first row gets the link, if
// there is one.
func Rows(batch []Record, link *Link) []segment.Row { return new(RowBuffer).Rows(batch, link) }

// RowBuffer reuses the memory of rows.
type RowBuffer struct {
	rows       []segment.Row
	attributes []byte
}

// Rows is the function of that name. Its result replaces the previous one.
func (b *RowBuffer) Rows(batch []Record, link *Link) []segment.Row {
	size := LinkBytes
	for i := range batch {
		size += (*records.Record)(&batch[i]).AttributeBytes()
	}
	rows, buf := slices.Grow(b.rows[:0], len(batch))[:len(batch)], slices.Grow(b.attributes[:0], size)
	encoded := link.appendTo(make([]byte, 0, LinkBytes))
	for i := range batch {
		r, start := (*records.Record)(&batch[i]), len(buf)
		buf, encoded = r.AppendAttributes(buf, encoded), nil
		rows[i] = segment.Row{Time: r.Time, Txn: buf[start:len(buf):len(buf)], Payload: r.Value}
	}
	b.rows, b.attributes = rows, buf
	return rows
}

func (l *Link) appendTo(dst []byte) []byte {
	if l == nil {
		return nil
	}
	count := uint32(l.Records)
	if l.Continues {
		count |= continuesBit
	}
	dst = le.AppendUint32(le.AppendUint32(dst, uint32(l.Sequence)), count)
	return le.AppendUint64(le.AppendUint32(dst, uint32(l.Previous.Epoch)), uint64(l.Previous.Seq))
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
	return (*records.Record)(r).SetRow(row.Time, row.Txn, row.Payload)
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
func Marked(txn []byte) bool { return records.Marked(txn) }

// LinkOf returns the link in a row's attributes, if it has one.
func LinkOf(txn []byte) (Link, bool) {
	if records.LinkIn(txn) == nil {
		return Link{}, false
	}
	count := le.Uint32(txn[records.LinkAt+4:])
	return Link{
		Sequence: int32(le.Uint32(txn[records.LinkAt:])), Records: int32(count &^ continuesBit), Continues: count&continuesBit != 0,
		Previous: segment.Pos{Epoch: segment.Epoch(le.Uint32(txn[previousAt:])), Seq: segment.Seq(le.Uint64(txn[previousAt+4:]))},
	}, true
}

// SetOffset changes attributes that Rows made.
func SetOffset(txn []byte, offset int64) { le.PutUint64(txn[records.OffsetAt:], uint64(offset)) }

// SetPrevious changes attributes that Rows made with a link.
func SetPrevious(txn []byte, at segment.Pos) {
	le.PutUint32(txn[previousAt:], uint32(at.Epoch))
	le.PutUint64(txn[previousAt+4:], uint64(at.Seq))
}

// SameContent compares everything but the offset and the time. The same record in another transaction
// is not a retry: it would be acknowledged although only an aborted copy is stored.
func (r *Record) SameContent(o *Record) bool {
	return sameBytes(r.Key, o.Key) && sameBytes(r.Value, o.Value) && bytes.Equal(r.Txn, o.Txn) && r.Transaction == o.Transaction &&
		slices.EqualFunc(r.Headers, o.Headers, func(a, b Header) bool { return a.Key == b.Key && sameBytes(a.Value, b.Value) })
}

// SumContents hashes what SameContent compares, of rows that Rows made. The result is stored.
func SumContents(rows []segment.Row) uint64 {
	var d xxhash.Digest
	d.Reset()
	// Few large writes are faster than three for each row.
	buf := make([]byte, 0, 8<<10)
	write := func(b []byte) { _, _ = d.Write(b) } // it cannot fail
	for i := range rows {
		flags, rest, value := rows[i].Txn[records.FlagsAt], rows[i].Txn[records.LinkAt:], rows[i].Payload
		if flags&records.HasLink != 0 {
			rest = rest[LinkBytes:]
		}
		rest, _ = records.CutDistant(rows[i].Time, rest)
		buf = le.AppendUint32(le.AppendUint32(append(buf, flags&^(records.HasLink|records.HasAppendTime)), uint32(len(rest))), uint32(len(value)))
		if len(buf)+len(rest)+len(value) < cap(buf)/2 {
			buf = append(append(buf, rest...), value...)
			continue
		}
		write(buf)
		write(rest)
		write(value)
		buf = buf[:0]
	}
	write(buf)
	return d.Sum64()
}

func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
