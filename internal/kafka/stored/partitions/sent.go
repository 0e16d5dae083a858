package partitions

import (
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// leastRecordBytes is what Kafka's format adds to the contents of a record.
const leastRecordBytes = 7

// SentBytes returns the segment.Batch.SentBytes of an append's nth frame, which has the given rows.
// It is 0 for a stream that is no partition, whose Append is nil.
func SentBytes(a *Append, nth int, rows []segment.Row) int64 {
	switch {
	case a == nil:
		return 0
	case a.salvaged: // the rows may have been compressed when they were first sent
		return 0
	case !a.produced:
		return uncompressedBytes(rows)
	case nth > 0:
		return a.Rest[nth-1].sentBytes
	}
	return a.sentBytes
}

// uncompressedBytes is about what a Kafka producer would have sent for some stored rows.
func uncompressedBytes(rows []segment.Row) (n int64) {
	for i := range rows {
		keyAndHeaders := len(rows[i].Txn) - records.LinkAt
		n += int64(leastRecordBytes + keyAndHeaders + len(rows[i].Payload))
	}
	return n
}
