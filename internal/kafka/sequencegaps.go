package kafka

import (
	"errors"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// A Java producer forgets a batch that expires during its first attempt. It then takes
// OUT_OF_ORDER_SEQUENCE_NUMBER for the next batch to mean that the forgotten one is still to come, and
// retries until that batch expires too. UNKNOWN_PRODUCER_ID makes it start a new epoch at once.
//
// That renumbers its pending batches, so none of them may be stored. Clients retry their oldest batch
// first. If the same batch meets a gap twice in a row, all pending ones are therefore after the gap.

const (
	// epochRaisingProduce is the first version whose clients all raise their epoch when they renumber (KIP-360).
	epochRaisingProduce = 9
	// maxSequenceGaps bounds a connection's memory. Further partitions take more retries.
	maxSequenceGaps = 1024
)

// sequenceGaps has the partitions whose latest batch on a connection met a gap. The zero value is ready.
type sequenceGaps struct {
	checksums map[topics.Partition]uint32
}

// repeats notes a batch's result, and reports whether it has met a gap twice in a row. It ignores
// transactions, because an expired batch aborts them.
func (g *sequenceGaps) repeats(topicName string, p *producedPartition) bool {
	key := topics.Partition{Topic: topicName, Index: p.index}
	previous, found := g.checksums[key]
	delete(g.checksums, key)
	if p.inTxn || !errors.Is(p.err, topic.ErrSequenceGap) || errors.Is(p.err, topic.ErrUncertain) {
		return false
	}
	if found && previous == p.checksum {
		return true
	}
	if g.checksums == nil {
		g.checksums = map[topics.Partition]uint32{}
	}
	if len(g.checksums) < maxSequenceGaps {
		g.checksums[key] = p.checksum
	}
	return false
}
