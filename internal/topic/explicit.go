package topic

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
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

// Explicit returns the Txn with which r is appended natively, or printed.
func (r *Record) Explicit() []byte {
	return r.appendAttributes(append(make([]byte, 0, len(explicitMark)+r.attributeBytes()), explicitMark...), nil)
}

// FromExplicit is FromRow for a Txn that may be explicit.
func FromExplicit(row segment.Row) (Record, bool) {
	if IsExplicit(row.Txn) {
		inner := row
		inner.Txn = row.Txn[len(explicitMark):]
		if r, ok := FromRow(inner); ok {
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

// Exposer prepares stored rows for output. It is safe for concurrent use.
type Exposer struct {
	State catalog.StateStore

	prefix  atomic.Pointer[Prefix]
	checked atomic.Pointer[time.Time] // when Expose last found no prefix
}

const (
	// recheckAfter bounds the queries for rows that only look like those of a partition.
	recheckAfter = time.Second
	checkTimeout = 5 * time.Second
)

// Expose makes the attributes of a partition's row explicit. It queries the catalog only for a row
// that seems to have some. If that fails, the row keeps its stored bytes.
func (e *Exposer) Expose(ctx context.Context, stream string, row *segment.Row) {
	if Marked(row.Txn) && e.recent(ctx).Has(stream) {
		if r, numbered := FromRow(*row); numbered {
			row.Txn = r.Explicit()
		}
	}
}

func (e *Exposer) recent(ctx context.Context) Prefix {
	if p := e.prefix.Load(); p != nil {
		return *p
	}
	if at := e.checked.Load(); at != nil && time.Since(*at) < recheckAfter {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	p, _ := LoadPrefix(ctx, e.State)
	if p != "" {
		e.prefix.Store(new(p))
	}
	e.checked.Store(new(time.Now()))
	return p
}
