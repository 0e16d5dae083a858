package partitions

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"math"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// An idempotent Kafka producer has one entry per partition in the shard's producer table. The entry
// has its last batch. Earlier ones are found through the links in their first rows, on whichever
// process owns the shard by then.

const (
	producerMark = producerwindow.KafkaMark
	// RetriedBatches is how many batches a Kafka producer may have in flight.
	RetriedBatches = 5
	// sequenceMask wraps a record's sequence, which is the low part of the table's. The epoch is above it.
	sequenceMask = math.MaxInt32
	epochShift   = 32
)

// producerName is short, because segments repeat the whole table.
func producerName(namespace string, id int64, stream string) string {
	sum := sha256.Sum256(append(binary.LittleEndian.AppendUint64(nil, uint64(id)), stream...))
	return namespace + producerMark + base64.RawURLEncoding.EncodeToString(sum[:12])
}

// IsKafkaProducer reports whether a name in the producer table is that of a Kafka producer.
func IsKafkaProducer(stored string) bool {
	_, name := namespace.Split(stored)
	return strings.HasPrefix(name, producerMark)
}

// sequenceAfter is the table's sequence for a batch: the epoch, and the sequence of the next record.
func sequenceAfter(p *topic.Producer, records int) uint64 {
	return uint64(p.Epoch)<<epochShift | (uint64(p.Sequence)+uint64(records))&sequenceMask
}

// NotAfter reports whether a producer used sequence a no later than b.
func NotAfter(producer string, a, b uint64) bool {
	if IsKafkaProducer(producer) && a>>epochShift == b>>epochShift {
		return (b-a)&sequenceMask <= sequenceMask/2
	}
	return a <= b
}

// MustPrecede reports whether an owner that has a producer's earlier appends accepts the later sequence
// only after this append. That is not so for a first append, because an unknown producer can start anywhere.
func MustPrecede(producer string, sequence uint64, rows int, later uint64) bool {
	if !IsKafkaProducer(producer) {
		return sequence > 1
	}
	sameEpoch := sequence>>epochShift == later>>epochShift
	return sameEpoch && sequence&sequenceMask != uint64(rows)
}

func (e *Entry) producerEpoch() uint64 { return e.Sequence >> epochShift }

func (e *Entry) nextSequence() int32 { return int32(e.Sequence & sequenceMask) }

// IsNext reports whether a Kafka batch is to be appended. If not, CheckRetry comes next. Another
// append can change the result, so TakeSequence checks again.
func (s *Shard) IsNext(a *Append) bool {
	_, next := s.follows(a)
	return next
}

// TakeSequence is IsNext for an idempotent batch under the append lock. It links the batch to the one before.
func (s *Shard) TakeSequence(a *Append) bool {
	previous, next := s.follows(a)
	if !next {
		return false
	}
	a.LinkTo(previous)
	if previous == (segment.Pos{}) {
		a.first = &firstBatch{a.ProducerName, sequenceAfter(a.producer, 0)}
	}
	return true
}

// follows decides whether a batch is its producer's next one, and returns the batch before it, if any.
// An unknown producer may start at any sequence, because its entry may have expired.
func (s *Shard) follows(a *Append) (previous segment.Pos, next bool) {
	p := a.producer
	if p == nil {
		return segment.Pos{}, true
	}
	last, known := s.log.LastAppend(a.Stream, a.ProducerName)
	if !known {
		return segment.Pos{}, !s.overtakesRefused(a)
	}
	start := sequenceAfter(p, 0)
	leavesGap := last.Sequence != start && NotAfter(a.ProducerName, last.Sequence, start)
	if leavesGap && s.log.FollowsSalvaged(a.ProducerName, start) {
		return last.At, true
	}
	if uint64(p.Epoch) == last.producerEpoch() {
		return last.At, p.Sequence == last.nextSequence()
	}
	startsNewEpoch := uint64(p.Epoch) > last.producerEpoch() && p.Sequence == 0
	return segment.Pos{}, startsNewEpoch
}
