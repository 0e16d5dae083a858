package producers

import (
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/segment"
)

// Attempt is an idempotent producer's append as its sender made it. It may be a retry.
type Attempt struct {
	Stream   string
	Rows     []segment.Row
	Producer string
	Sequence uint64
	// Keyed means that equal producers and sequences imply equal rows.
	Keyed bool
	// NoTime is the Time of the rows that get the writer's.
	NoTime int64
	// Partition is nil unless the stream is a partition of a topic.
	Partition *partitions.Append
}
