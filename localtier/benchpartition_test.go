package localtier

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// BenchmarkPartitionAppend sends batches of 256-byte records from parallel idempotent producers,
// each to its own partition. A batch is acknowledged after its fsync.
func BenchmarkPartitionAppend(b *testing.B) {
	for _, rows := range []int{1, 100} {
		b.Run(fmt.Sprintf("rows=%d", rows), func(b *testing.B) {
			wr := benchWriter(b)
			prefix, err := topic.RecordPrefix(b.Context(), wr.opts.Catalog, "")
			if err != nil {
				b.Fatal(err)
			}
			record := topic.Record{Time: 1, Key: []byte("key"), Value: noise(256)}
			var clients atomic.Int32
			b.SetParallelism(32)
			b.SetBytes(int64(rows * len(record.Value)))
			b.ReportAllocs()
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				stream := prefix.Stream("t", clients.Add(1))
				batch := topic.Batch{Records: slices.Repeat([]topic.Record{record}, rows), Producer: &topic.Producer{ID: 1}}
				for pb.Next() {
					pending, err := wr.Topics().Enqueue(b.Context(), stream, "", batch)
					if err == nil {
						_, err = pending.Wait(b.Context())
					}
					if err != nil {
						b.Error(err)
						return
					}
					batch.Producer.Sequence += int32(rows)
				}
			})
			b.StopTimer()
			if err := wr.Close(b.Context()); err != nil {
				b.Error(err)
			}
		})
	}
}
