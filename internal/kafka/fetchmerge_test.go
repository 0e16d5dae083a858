package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestMergedBatchesHaveABoundedNumberOfRecords(t *testing.T) {
	rows := make([]topic.Record, 10_000)
	for i := range rows {
		rows[i].Offset = int64(i)
	}
	var counts []int32
	var next int64
	for data := encodeBatch(rows); len(data) > 0; {
		var batch kmsg.RecordBatch
		if err := batch.ReadFrom(data); err != nil {
			t.Fatal(err)
		}
		if batch.FirstOffset != next || batch.LastOffsetDelta != batch.NumRecords-1 {
			t.Errorf("the batch for offset %d starts at %d, and its last delta is %d", next, batch.FirstOffset, batch.LastOffsetDelta)
		}
		counts, next = append(counts, batch.NumRecords), next+int64(batch.NumRecords)
		data = data[batchLengthAt+4+int(batch.Length):]
	}
	if want := []int32{4096, 4096, 1808}; !slices.Equal(counts, want) {
		t.Errorf("the batches have %v records, want %v", counts, want)
	}
}
