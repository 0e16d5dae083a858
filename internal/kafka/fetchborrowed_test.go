package kafka

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// The partitions have different limits, so a response mixes borrowed, copied and newly encoded batches.
func TestResponsesWithBorrowedBatchesHaveEveryRecord(t *testing.T) {
	t.Parallel()
	const batches, each = 4, 2500
	limits := []int32{600 << 10, 200 << 10, 500 << 10, 100 << 10}
	valueAt := func(partition int, offset int64) []byte { return fmt.Appendf(nil, "%d %080d", partition, offset) }
	c := startServer(t, testOptions{}).dial(t)
	c.createWide("t", int32(len(limits)))
	req := wideFetch(12, "t", int32(len(limits)))
	req.SessionEpoch = noSessionEpoch
	wanted := req.Topics[0].Partitions
	for p, limit := range limits {
		wanted[p].PartitionMaxBytes = limit
		for n := range int64(batches) {
			var all []kmsg.Record
			for at := n * each; at < (n+1)*each; at++ {
				all = append(all, kmsg.Record{Value: valueAt(p, at), TimestampDelta64: at % 97})
			}
			produce := produceOf("t", -1, batchOf(nil, all...))
			produce.Topics[0].Partitions[0].Partition = int32(p)
			c.produce(produce)
		}
	}
	left := len(limits) * batches * each
	eventually(t, "all records", func() bool {
		for p, got := range roundTrip[*kmsg.FetchResponse](c, req).Topics[0].Partitions {
			if got.ErrorCode != codeNone || len(got.RecordBatches) > int(limits[p]) {
				t.Fatalf("partition %d: code %d and %d bytes", p, got.ErrorCode, len(got.RecordBatches))
			}
			for _, r := range recordsOf(t, got.RecordBatches) {
				at := wanted[p].FetchOffset
				if int64(r.OffsetDelta) != at || r.TimestampDelta64 != testMillis+at%97 || !bytes.Equal(r.Value, valueAt(p, at)) {
					t.Fatalf("partition %d, offset %d: got %+v", p, at, r)
				}
				wanted[p].FetchOffset++
				left--
			}
		}
		return left == 0
	})
}

func TestBorrowedBatchHasTheHeaderOfACopiedOne(t *testing.T) {
	p := &records.Packed{Data: []byte("records"), Offset: 7, Count: 3, Cleaned: 2, BaseTime: testMillis, MaxTime: (testMillis + 5) * 1e6}
	var copied fetchedBatch
	copied.addPacked(p)
	borrowed := append(bytes.Repeat([]byte{0xaa}, batchHeaderBytes), p.Data...)
	putHeader(borrowed, p)
	if want := copied.finish(); !bytes.Equal(borrowed, want) {
		t.Errorf("got %x, want %x", borrowed, want)
	}
}
