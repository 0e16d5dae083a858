package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/streams/producerwindow"
)

func TestNewProducerIsDelayedAtTheLimit(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{window: producerwindow.Limits{Recent: 1, Kafka: 1}})
	batch := func(producer int64) *kmsg.ProduceRequest {
		return produceOf("t", -1, batchOf(func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = producer, 0, 7 }, kmsg.Record{}))
	}
	c := s.dial(t)
	c.createTopic("t")
	for _, producer := range []int64{0, 1, 0, 1} {
		if p := c.produce(batch(producer)); p.ErrorCode != codeNone || p.BaseOffset != producer {
			t.Fatalf("producer %d: %+v", producer, p)
		}
	}
	third := batch(2)
	third.TimeoutMillis = 1000
	if p := c.produce(third); p.ErrorCode != codeNotEnoughReplicas {
		t.Fatalf("the third producer: %+v", p)
	}
	c.wantClosed() // or its next batch could overtake the retry
}
