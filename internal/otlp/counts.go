package otlp

import (
	"errors"
	"strings"
	"sync/atomic"

	"github.com/strandline/strandline/internal/streams/namespace"
)

// Counts are since the start.
type Counts struct {
	// Requests by how they ended: all taken, some records rejected, refused for good, or to
	// be sent again.
	Taken, Partial, Refused, Later int64
	// Records that were answered as durable, retries of them among them, and rejected ones.
	Records, Rejected int64
	// Deduplicated records were acknowledged without being stored again.
	Deduplicated int64
}

type counters struct {
	taken, partial, refused, later atomic.Int64
	records, rejected              atomic.Int64
	deduplicated                   atomic.Int64
}

// Counts reads them; safe for concurrent use.
func (r *Receiver) Counts() Counts {
	c := &r.counters
	return Counts{
		Taken: c.taken.Load(), Partial: c.partial.Load(), Refused: c.refused.Load(), Later: c.later.Load(),
		Records: c.records.Load(), Rejected: c.rejected.Load(), Deduplicated: c.deduplicated.Load(),
	}
}

// count notes a request of n records.
func (c *counters) count(n int, no rejected, err error) {
	var bad *refusal
	switch {
	case errors.As(err, &bad):
		c.refused.Add(1)
		return
	case err != nil:
		c.later.Add(1)
		return
	case no.records > 0:
		c.partial.Add(1)
	default:
		c.taken.Add(1)
	}
	c.records.Add(int64(n - no.records))
	c.rejected.Add(int64(no.records))
}

// CountRetry takes the retries that this process's shards recognise, and counts those that are
// OTLP batches. A forwarded batch is therefore counted by its shard's owner.
func (r *Receiver) CountRetry(producer string, rows int) {
	if _, name := namespace.Split(producer); strings.HasPrefix(name, identityPrefix) {
		r.counters.deduplicated.Add(int64(rows))
	}
}
