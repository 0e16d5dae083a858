package records

import (
	"encoding/binary"
	"math/bits"
)

// Record is a row of a partition. A nil Key or Value is null, which differs from empty.
type Record struct {
	Offset  int64
	Time    int64 // Unix nanoseconds
	Key     []byte
	Value   []byte
	Headers []Header
	// Distant is 0, or a Kafka timestamp that Time cannot hold. See SetTimestamp.
	Distant int64
	// Txn is the transaction ID of a native append. Kafka clients do not see it.
	Txn []byte
	// AppendTime means that the writer sets Time, as for Kafka's LogAppendTime.
	AppendTime bool
	// Transaction is the txn.Number of the Kafka transaction that wrote the record, or zero.
	Transaction uint64

	// Only a fetch sets these. Codec is the producer's, if it is known. With Packed, the record
	// stands for that whole batch, and has only its Offset and Transaction.
	Codec  Codec
	Packed *Packed
}

// Header is one of a record's ordered headers. Keys may repeat, and a nil Value is null.
type Header struct {
	Key   string
	Value []byte
}

// The attributes of a record are stored in its row's Txn. docs/internals/kafka-internals.md has the layout. The
// offset and the link have fixed places, so that a writer can set them while it holds its lock.
const (
	marker   = "\xffKR\x01" // the last byte is the version
	FlagsAt  = len(marker)
	OffsetAt = FlagsAt + 1
	LinkAt   = OffsetAt + 8
	// LinkBytes is what a link adds to a row.
	LinkBytes = 20
	// TransactionBytes is what a transaction adds to each of its rows, after any link.
	TransactionBytes = 8
)

// The flags of the attributes.
const (
	HasKey = 1 << iota
	NullValue
	HasHeaders
	HasLink
	HasAppendTime
	HasTransaction
	KnownFlags = HasTransaction<<1 - 1
)

var le = binary.LittleEndian

// AttributeBytes is an upper bound, without a link.
func (r *Record) AttributeBytes() int {
	n := LinkAt + TransactionBytes + textBytes(len(r.Key)) + textBytes(len(r.Headers)) + len(r.Txn)
	for _, h := range r.Headers {
		n += textBytes(len(h.Key)) + textBytes(len(h.Value)+1)
	}
	if r.Distant != 0 {
		n += distantBytes
	}
	return n
}

func textBytes(n int) int { return n + bits.Len(uint(n))/7 + 1 }

// AppendAttributes appends the Txn of the row that stores r. link is nil, or has LinkBytes.
func (r *Record) AppendAttributes(dst, link []byte) []byte {
	start := len(dst)
	dst = le.AppendUint64(append(append(dst, marker...), 0), uint64(r.Offset))
	var flags byte
	if link != nil {
		flags |= HasLink
		dst = append(dst, link...)
	}
	if r.Transaction != 0 {
		flags |= HasTransaction
		dst = le.AppendUint64(dst, r.Transaction)
	}
	if r.AppendTime {
		flags |= HasAppendTime
	}
	if r.Key != nil {
		flags |= HasKey
		dst = append(binary.AppendUvarint(dst, uint64(len(r.Key))), r.Key...)
	}
	if r.Value == nil {
		flags |= NullValue
	}
	if len(r.Headers) > 0 {
		flags |= HasHeaders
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
	dst[start+FlagsAt] = flags
	return appendDistant(append(dst, r.Txn...), r.Distant)
}

// Marked reports whether txn starts as attributes do.
func Marked(txn []byte) bool { return len(txn) >= LinkAt && string(txn[:FlagsAt]) == marker }

// LinkIn returns the link in a row's attributes, or nil.
func LinkIn(txn []byte) []byte {
	if !Marked(txn) || txn[FlagsAt]&HasLink == 0 || len(txn) < LinkAt+LinkBytes {
		return nil
	}
	return txn[LinkAt:][:LinkBytes]
}

// TransactionIn returns the transaction in a row's attributes, or zero. Only the rows of a partition
// have attributes: in other streams, a client can store any bytes in their place.
func TransactionIn(attributes []byte) uint64 {
	if !Marked(attributes) || attributes[FlagsAt]&HasTransaction == 0 {
		return 0
	}
	at := LinkAt
	if attributes[FlagsAt]&HasLink != 0 {
		at += LinkBytes
	}
	if len(attributes) < at+TransactionBytes {
		return 0
	}
	return le.Uint64(attributes[at:])
}
