package kafka

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/topics"
)

func TestTopicTrafficCountsARetryOnce(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	c := s.dial(t)
	c.createTopic("t")
	batch := batchOf(func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = 1, 0, 0 }, kmsg.Record{Value: []byte("a")})
	for _, name := range []string{"t", "t", "unknown"} {
		if code := s.dial(t).produce(produceOf(name, -1, batch)).ErrorCode; (code == codeNone) != (name == "t") {
			t.Fatalf("topic %s: error %d", name, code)
		}
	}
	d, err := s.stack.Topics.Directory(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	byID := fetchOf("", 0, 0)
	byID.Version, byID.Topics[0].TopicID = 13, d.ByName["t"].UUID()
	fetched := len(c.fetch(fetchOf("t", 0, 0)).RecordBatches) + len(c.fetch(byID).RecordBatches)
	want := map[string]topics.Traffic{"t": {RecordsIn: 1, BytesIn: int64(len(batch)), RecordsOut: 2, BytesOut: int64(fetched)}, "(other)": {}}
	if got := s.stack.Topics.Metrics().Traffic; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
