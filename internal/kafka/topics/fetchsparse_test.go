package topics

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// sparseOrders fills partitions with interleaved zstd batches and cleans them. It returns the offsets that are left.
func (x *topicSite) sparseOrders(partitions int32, end, chunkBytes int64) (left []int64) {
	const each = 500
	t, w := x.T, x.start()
	w.create("orders", partitions)
	for first := int64(0); first < end; first += each {
		b := topic.Batch{AckAll: true, Producer: &topic.Producer{ID: 1, Sequence: int32(first)}}
		for offset := first; offset < first+each; offset++ {
			b.Records = append(b.Records, topic.Record{Time: time.Now().Truncate(time.Second).UnixNano(), Value: eventAt(offset)})
			if offset%7 > 1 {
				left = append(left, offset)
			}
		}
		for i := range partitions {
			b.Packed = recordstest.Pack(records.Zstd, each, func(i int) records.Record { return records.Record(b.Records[i]) })
			p := Produce{Topic: "orders", Partition: i, Batch: b, Codec: records.Zstd, WireBytes: len(b.Packed.Data)}
			sitetest.Must(sitetest.Must(w.Produce(t.Context(), p))(t).Wait(t.Context()))(t)
		}
	}
	w.Stop()
	x.Audit()
	x.keepOnly(partitions, chunkBytes, left)
	return left
}

func TestCleanedBatchesAreSentAsStored(t *testing.T) {
	const end = 6000
	for partitions, chunkBytes := range map[int32]int64{1: 300 << 10, 2: 8 << 20} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			left, w := x.sparseOrders(partitions, end, chunkBytes), x.start()
			for _, pause := range []time.Duration{0, 2 * catchUpPause} {
				req, got, unpacked := fetchOfAll(partitions), make([][]int64, partitions), 0
				req.MaxBytes = 20 << 10
				req.Emit = func(i int, batch *topic.Record) {
					if batch.Packed == nil {
						unpacked++
					}
					recordstest.Each((*records.Record)(batch), func(r *records.Record) {
						if bytes.Equal(r.Value, eventAt(r.Offset)) {
							got[i], req.Partitions[i].Offset = append(got[i], r.Offset), r.Offset+1
						}
					})
				}
				for range 12 {
					for i, f := range w.Fetch(t.Context(), req) {
						if x.Must(f.Err); f.AtEnd {
							req.Partitions[i].Offset = f.End
						}
					}
					time.Sleep(pause)
				}
				for i := range got {
					if !slices.Equal(got[i], left) || unpacked > 0 {
						t.Errorf("partition %d of %d, pauses of %v: %d records of %d; %d were unpacked", i, partitions, pause, len(got[i]), len(left), unpacked)
					}
				}
			}
		})
	}
}

func TestReadsAndDeletesInsideASparseBatch(t *testing.T) {
	const end = 3000
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		left, w := x.sparseOrders(2, end, 8<<20), x.start()
		for _, delay := range []time.Duration{3 * time.Second, 0} {
			x.GetDelay.Store(int64(delay))
			for _, from := range []int64{1, 3, 701, end - 1} {
				w.wantSurvivors(fetchOfAll(2), from, end, left)
				w.wantSurvivors(fetchOfAll(1), from, end, left)
			}
		}
		const start = 1004
		sitetest.Must(w.DeleteRecords(t.Context(), orders0, start))(t)
		left = left[slices.Index(left, start):]
		for _, event := range []func(){func() {}, func() { x.Rebuild(false) }, x.Audit} {
			w.Stop()
			event()
			w = x.start()
			w.wantEarliest(2, start)
			w.wantSurvivors(fetchOfAll(2), start, end, left)
			x.Want(w.fetch(2).Err, ErrOffsetRange)
			var native []int64
			for row, err := range w.broker.Parts().Reader.RowsWithin(t.Context(), orders0Stream, segment.Pos{}, coldload.Bounds{}) {
				x.Must(err)
				r, _ := topic.FromRow(row.Row)
				native = append(native, r.Offset)
			}
			if !slices.Equal(native, left) {
				t.Fatalf("a native read has %d rows, want %d", len(native), len(left))
			}
		}
		w.Stop()
		if r := sitetest.Must(check.Fsck(t.Context(), x.Cat, x.Classes, check.Config{Deep: true}))(t); r.DamageTotal > 0 {
			t.Fatalf("%+v", r)
		}
	})
}
