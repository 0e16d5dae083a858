package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestBatchSkipsCleanedOffsets(t *testing.T) {
	t.Parallel()
	data := encodeBatch([]topic.Record{{Offset: 5}, {Offset: 9}, {Offset: 300}, {Offset: 1 << 32}})
	for _, want := range [][]int64{{5, 9, 300}, {1 << 32}} {
		var b kmsg.RecordBatch
		err := b.ReadFrom(data)
		var got []int64
		for rest := b.Records; err == nil && len(rest) > 0; {
			var r kmsg.Record
			err = r.ReadFrom(rest)
			got, rest = append(got, b.FirstOffset+int64(r.OffsetDelta)), rest[1+r.Length:]
		}
		if err != nil || !slices.Equal(got, want) || int(b.NumRecords) != len(want) || b.FirstOffset+int64(b.LastOffsetDelta) != slices.Max(want) {
			t.Fatalf("offsets %v, want %v: %+v, %v", got, want, b, err)
		}
		data = data[batchLengthAt+4+b.Length:]
	}
}
