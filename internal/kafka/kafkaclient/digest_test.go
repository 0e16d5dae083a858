package kafkaclient

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDigestSeparatesFields(t *testing.T) {
	seen := map[uint64]int{}
	for i, r := range []kgo.Record{
		{},
		{Key: []byte{}},
		{Value: []byte{}},
		{Key: []byte("ab"), Value: []byte("c")},
		{Key: []byte("a"), Value: []byte("bc")},
		{Headers: []kgo.RecordHeader{{}}},
		{Headers: []kgo.RecordHeader{{Value: []byte{}}}},
		{Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "b"}}},
		{Headers: []kgo.RecordHeader{{Key: "b"}, {Key: "a"}}},
	} {
		_, d := DigestRecord(r.Key, r.Value, r.Headers)
		if other, found := seen[d.Short()]; found {
			t.Errorf("records %d and %d have the same digest", other, i)
		}
		seen[d.Short()] = i
	}
}
