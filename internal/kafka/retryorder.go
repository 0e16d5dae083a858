package kafka

import (
	"errors"
	"hash/maphash"
	"math"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/localtier"
)

// When a batch gets a retriable error, its producer may already have sent the next ones. They get the
// same code, for two reasons:
//   - After OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka starts a new epoch and renumbers the pending batches of
//     all partitions. Any of those that was stored without an acknowledgement is then stored twice.
//   - A producer whose entry has expired may start at any sequence, so the next batch would overtake the retry.
//
// Clients retry their oldest batch first. A retry never follows the batch sent before it, so it is
// always attempted, and a real gap is still reported.

// maxFailedBatches bounds a connection's memory.
const maxFailedBatches = 1 << 14

var sequenceSeed = maphash.MakeSeed()

// sequenceRange is a batch's place among those of its producer. It is zero without a producer.
type sequenceRange struct {
	series      uint64 // a hash of the partition and the producer ID
	epoch       int16
	first, next int32
}

// sequenceOf returns the range that a batch's header claims.
func sequenceOf(t *producedTopic, p *producedPartition) sequenceRange {
	r := reader{rest: p.data}
	r.take(batchProducerAt)
	producer, epoch, first, count := r.fixed(8), r.int16(), r.int32(), r.int32()
	if r.failed || p.span != nil || producer < 0 || count <= 0 {
		return sequenceRange{}
	}
	series := struct {
		name      string
		id        topics.UUID
		partition int32
		producer  int64
	}{id: t.id, partition: p.index, producer: producer}
	if t.id == (topics.UUID{}) { // otherwise the name depends on a lookup, which can fail
		series.name = t.name
	}
	return sequenceRange{maphash.Comparable(sequenceSeed, series), epoch, first, (first + count) & math.MaxInt32}
}

func (s sequenceRange) exists() bool { return s != sequenceRange{} }

// code is produceCode for a batch that may be a retry. An outage prevents the search for an earlier
// attempt, so the code must not claim that the batch is absent.
func (p *producedPartition) code() int16 {
	code := produceCode(p.err)
	if code != codeNotEnoughReplicas || !p.sequence.exists() {
		return code
	}
	_, inherited := errors.AsType[*refusal](p.err)
	if inherited || errors.Is(p.err, localtier.ErrBackpressure) || errors.Is(p.err, topic.ErrProducerLimit) {
		return code
	}
	return codeNotEnoughReplicasAfterAppend
}

type failedBatch struct {
	epoch, code int16
	next        int32
}

// failedBatches has each series whose latest batch on a connection got a retriable error. The zero value is ready.
type failedBatches struct {
	latest map[uint64]failedBatch
}

// check returns a retriable error if the batch directly follows a failed one.
func (f *failedBatches) check(s sequenceRange) error {
	failed, found := f.latest[s.series]
	if !found || failed.epoch != s.epoch || failed.next != s.first {
		return nil
	}
	return refuse(failed.code, "the batch before sequence %d failed; send both again, in order", s.first)
}

// note records a batch's result. If there is no space for it, the connection must be closed.
func (f *failedBatches) note(p *producedPartition) (ok bool) {
	delete(f.latest, p.sequence.series)
	if p.err == nil || !p.sequence.exists() {
		return true
	}
	code := p.code()
	if !retriable(code) && code != codeRequestTimedOut {
		return true
	}
	if len(f.latest) >= maxFailedBatches {
		return false
	}
	if f.latest == nil {
		f.latest = map[uint64]failedBatch{}
	}
	f.latest[p.sequence.series] = failedBatch{p.sequence.epoch, code, p.sequence.next}
	return true
}
