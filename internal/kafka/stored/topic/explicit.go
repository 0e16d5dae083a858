package topic

import (
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// Between an envelope and the writer, and between a read and its output, a record travels as a row
// through code that knows only Txn. There its attributes follow explicitMark. Unlike stored
// attributes, they can be recognised without the stream's name, because no writer stores this mark
// at the start of a Txn.
const explicitMark = "\xff\x9c\x3e\x71\xd4\x0b\xa8\x56\xe2\x17\x6d\xb9\x40\xf3\x85\x2a"

// IsExplicit reports whether a Txn is in the form that Record.Explicit returns.
func IsExplicit(txn []byte) bool {
	return len(txn) >= len(explicitMark) && string(txn[:len(explicitMark)]) == explicitMark
}

// Explicit returns the Txn with which r is appended natively, or printed. It has no Transaction.
func (r *Record) Explicit() []byte {
	plain := records.Record(*r)
	plain.Transaction = 0
	return plain.AppendAttributes(append(make([]byte, 0, len(explicitMark)+plain.AttributeBytes()), explicitMark...), nil)
}

// FromExplicit is FromRow for a Txn that may be explicit.
func FromExplicit(row segment.Row) (Record, bool) {
	if IsExplicit(row.Txn) {
		inner := row
		inner.Txn = row.Txn[len(explicitMark):]
		if r, ok := FromRow(inner); ok {
			r.Transaction = 0 // only a verified Kafka batch joins a transaction
			return r, true
		}
	}
	return Native(row), false
}

// NoAttributes is the reason for refusing explicit rows in a stream that is not a partition.
func NoAttributes(stream string) error {
	return fmt.Errorf("stream %q is not a partition of a topic, so it cannot store the fields key, headers and payload_null: "+
		"remove them, or use the json format to store whole lines", stream)
}
