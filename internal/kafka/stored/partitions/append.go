package partitions

import (
	"sync/atomic"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// Append is one append to a partition: native rows, or a part of a Kafka batch or of an import. Only one goroutine may use it.
type Append struct {
	Stream string
	// Offset is that of the first row. Shard.Number sets it.
	Offset int64
	// Import is nil unless the append keeps the offsets of another cluster.
	Import *Import

	// The other exported fields are set only for a Kafka batch.

	// Rows all have attributes, and fit one frame unless a single row is too large.
	Rows []segment.Row
	// Packed is stored in place of the rows, unless it is nil.
	Packed *segment.Packed
	// Rest has the batch's later parts.
	Rest []*Append
	// ProducerName, Sequence and Digest are for the producer table. They are zero unless the producer is idempotent.
	ProducerName string
	Sequence     uint64
	Digest       *segment.RowsDigest
	// Blocked, More and Burst are those of the topic.Batch. The log uses them to schedule its writes.
	Blocked string
	More    bool
	Burst   <-chan struct{}

	produced    bool                   // it is a part of a Kafka batch
	appendTime  bool                   // see topic.Record
	salvaged    bool                   // the native rows may have stored attributes
	order       *stranded.SalvageOrder // nil unless they are salvaged into a compacted topic
	admitted    admitted               // zero unless the rows are native
	producer    *topic.Producer        // nil unless it is idempotent
	closed      *atomic.Bool           // see topic.Batch
	transaction uint64                 // see topic.Batch
	sentBytes   int64                  // its share of topic.Batch.SentBytes
	first       *firstBatch            // set by Shard.TakeSequence if no batch precedes it
	counter     *counter               // set by Shard.Number
	reloaded    bool                   // see counters.reloadAfterImport
}

// Produced reports whether the append is from a Kafka producer. It is false for nil.
func (a *Append) Produced() bool { return a != nil && a.produced }

// Idempotent reports whether the append is from an idempotent Kafka producer. It is false for nil.
func (a *Append) Idempotent() bool { return a != nil && a.producer != nil }

// Time returns the time that Shard.Number gave the rows, or topic.NoTimestamp if they kept their own.
func (a *Append) Time() int64 {
	if !a.appendTime {
		return topic.NoTimestamp
	}
	return a.Rows[0].Time
}

// Detached returns a copy of an idempotent batch for FindRetry, which shares no memory with its request.
func (a *Append) Detached() *Append {
	c := *a
	c.Rows, c.Packed, c.producer = make([]segment.Row, len(a.Rows)), nil, new(*a.producer)
	for i := range a.Rows {
		c.Rows[i] = a.Rows[i].Clone()
	}
	return &c
}

// DetachedBytes estimates the memory that Detached allocates.
func (a *Append) DetachedBytes() (n int64) {
	const rowOverhead = 80
	for i := range a.Rows {
		n += int64(rowOverhead + len(a.Rows[i].Txn) + len(a.Rows[i].Payload))
	}
	return n
}

// Stored returns the rows to number and store. The caller's rows stay as they are, so that a retry
// has the same digest.
func (a *Append) Stored(rows []segment.Row) []segment.Row {
	if a.produced {
		return rows
	}
	records := make([]topic.Record, len(rows))
	for i := range rows {
		if a.salvaged {
			records[i], _ = topic.FromRow(rows[i])
		} else {
			records[i], _ = topic.FromExplicit(rows[i])
			records[i].AppendTime = false // only a topic's config sets it, which excludes older releases
		}
	}
	return topic.Rows(records, nil)
}

// StoredAs reports whether a partition's row has the content of a native row, ignoring its offset and time.
func StoredAs(sent, stored segment.Row) bool {
	have, numbered := topic.FromRow(stored)
	if !numbered {
		return false
	}
	want, _ := topic.FromExplicit(sent)
	return want.SameContent(&have)
}
