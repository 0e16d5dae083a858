package salvage

import (
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func TestKafkaRetryMayHaveNewTimestamps(t *testing.T) {
	stream := topic.DefaultPrefix.Stream("t", 0)
	batch := func(value string, time int64) topic.Batch {
		return topic.Batch{Producer: &topic.Producer{ID: 1}, Records: []topic.Record{{Time: time, Key: []byte("k"), Value: []byte(value)}}}
	}
	producer := partitions.CutBatch(stream, "", batch("v", 1), new(topic.RowBuffer)).ProducerName
	frame := func(b topic.Batch) *leftFrame {
		rows := topic.Rows(b.Records, &topic.Link{Records: 1})
		return &leftFrame{Batch: segment.Batch{Stream: stream, Producer: producer, Rows: rows}}
	}
	c := newCandidate(frame(batch("v", 1)), 1)
	if !c.sameRows(&frame(batch("v", 1+1e9)).Batch) || c.sameRows(&frame(batch("other", 1)).Batch) {
		t.Error("salvage must recognise the retry, and no other records")
	}
}
