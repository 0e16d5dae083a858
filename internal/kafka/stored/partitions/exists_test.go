package partitions

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func TestMissingPartitionIsRefused(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	for _, step := range []struct {
		record  string // of topic "n" from this step on
		stream  string
		refused bool
	}{
		{"", "topics/n/7", false},
		{`{"partitions":2}`, "topics/n/7", true},
		{"", "topics/n/2", true},
		{"", "topics/n/1", false},
		{"", "topics/n/01", true},
		{"", "topics/n/-1", true},
		{"", "topics/n/99999999999", true},
		{"", "topics/n/notes", false},
		{"", "topics/other/01", false},
		{`{"partitions":8}`, "topics/n/7", false},
		{`{"partitions":1}`, "topics/n/7", true}, // deleted and created again
	} {
		if step.record != "" {
			l.putState(topic.TopicKeys+"n", []byte(step.record))
		}
		_, err := l.shard.Classify(t.Context(), Native{Stream: step.stream, Rows: []segment.Row{{Payload: []byte("v")}}})
		_, refused := errors.AsType[*InvalidError](err)
		if !refused {
			l.must(err)
		}
		if refused != step.refused {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

func FuzzMisnumberedIsNoPartition(f *testing.F) {
	for _, stream := range []string{"topics/t/0", "topics/t/07", "topics/t/-", "topics//1", "topics/t/1/2"} {
		f.Add(stream)
	}
	f.Fuzz(func(t *testing.T, stream string) {
		name, ok := topic.DefaultPrefix.Misnumbered(stream)
		if ok && (topic.DefaultPrefix.Has(stream) || !topic.DefaultPrefix.Has(topic.DefaultPrefix.Stream(name, 0))) {
			t.Errorf("%q is taken for a misnumbered partition of %q", stream, name)
		}
	})
}
