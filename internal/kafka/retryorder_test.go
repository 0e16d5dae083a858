package kafka

import (
	"context"
	"errors"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
)

func sequencedBatch(sequence int32) []byte {
	return batchOf(func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = 1, 0, sequence }, kmsg.Record{})
}

func TestBatchesAfterARefusedOne(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	c := s.dial(t)
	want := func(name string, code int16, sequences ...int32) {
		t.Helper()
		for _, sequence := range sequences {
			if p := c.produce(produceOf(name, 1, sequencedBatch(sequence))); p.ErrorCode != code {
				t.Errorf("topic %s, sequence %d: code %d, want %d", name, sequence, p.ErrorCode, code)
			}
		}
	}
	for _, name := range []string{"unknown", "known", "dropped"} {
		want(name, codeUnknownTopicOrPartition, 7)
		c.createTopic(name)
		if name != "unknown" {
			s.dial(t).produce(produceOf(name, 1, sequencedBatch(6)))
		}
		want(name, codeUnknownTopicOrPartition, 8, 9)
	}
	want("unknown", codeNone, 7, 8, 9)
	want("known", codeNone, 7, 8, 9)
	want("dropped", codeOutOfOrderSequenceNumber, 8)
	want("dropped", codeUnknownProducerID, 8)
}

// A batch can also fail after the next one was enqueued.
func TestGapAfterALateFailure(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	gap := errors.Join(topic.ErrSequence, topic.ErrSequenceGap)
	var failed failedBatches
	for i, step := range []struct {
		sequence int32
		err      error
		code     int16
	}{
		{7, catalog.ErrUnavailable, codeNotEnoughReplicasAfterAppend},
		{8, gap, codeNotEnoughReplicasAfterAppend},
		{7, &localtier.BackpressureError{Full: true}, codeNotEnoughReplicas},
		{8, gap, codeNotEnoughReplicas},
		{7, topic.ErrUncertain, codeRequestTimedOut},
		{8, gap, codeNotEnoughReplicas},
		{8, gap, codeOutOfOrderSequenceNumber},
		{7, localtier.ErrTooLarge, codeMessageTooLarge},
		{8, gap, codeOutOfOrderSequenceNumber},
		{math.MaxInt32, context.DeadlineExceeded, codeNotEnoughReplicasAfterAppend},
		{0, gap, codeNotEnoughReplicasAfterAppend},
	} {
		p := &producedPartition{data: sequencedBatch(step.sequence), err: step.err}
		p.sequence = sequenceOf(&producedTopic{name: "t"}, p)
		if part := s.awaitBatch(t.Context(), "t", p, &failed); part.ErrorCode != step.code {
			t.Errorf("step %d: code %d, want %d", i, part.ErrorCode, step.code)
		}
		failed.note(p)
	}
}
