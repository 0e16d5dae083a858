package topics

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// keepOnly cleans all other offsets of the first partitions, and returns the stored bytes.
func (x *topicSite) keepOnly(partitions int32, chunkBytes int64, offsets []int64) int64 {
	c := tiertest.Cleaning{ChunkBytes: chunkBytes, Dead: func(row *segment.Row) bool {
		r, _ := topic.FromRow(*row)
		_, kept := slices.BinarySearch(offsets, r.Offset)
		return !kept
	}}
	for i := range partitions {
		c.Streams = append(c.Streams, ordersStream(i))
	}
	return (&tiertest.Tier{T: x.T, Catalog: x.Node(nil).Catalog, Store: x.Reads}).Clean(c)
}

// wantSurvivors consumes every partition of a request to its end, and returns the number of fetches.
func (w *topicWriter) wantSurvivors(req FetchRequest, from, end int64, survivors []int64) (fetches int) {
	t := w.x.T
	t.Helper()
	got := make([][]int64, len(req.Partitions))
	for i := range got {
		req.Partitions[i].Offset = from
	}
	for ; slices.ContainsFunc(req.Partitions, func(p FetchPartition) bool { return p.Offset < end }); fetches++ {
		for i, f := range fetchAll(t.Context(), w.Session, req) {
			if f.Err != nil || fetches > 1000 {
				t.Fatalf("fetch %d from %d, at %+v: %+v", fetches, from, req.Partitions[i], f)
			}
			for _, r := range f.Records {
				got[i], req.Partitions[i].Offset = append(got[i], r.Offset), r.Offset+1
			}
			if f.AtEnd {
				req.Partitions[i].Offset = f.End
			}
		}
	}
	first, _ := slices.BinarySearch(survivors, from)
	for i := range got {
		if !slices.Equal(got[i], survivors[first:]) {
			t.Fatalf("partition %d from %d: %v, want %v", i, from, got[i], survivors[first:])
		}
	}
	return fetches
}

func (w *topicWriter) wantEarliest(partitions int32, want int64) {
	t := w.x.T
	t.Helper()
	var lookups []*OffsetLookup
	for i := range partitions {
		lookups = append(lookups, &OffsetLookup{Partition: Partition{"orders", i}, Timestamp: Earliest})
	}
	if w.ListOffsets(t.Context(), lookups); lookups[0].Offset != want || lookups[0].Err != nil {
		t.Fatalf("the earliest offset is %+v, want %d", lookups[0], want)
	}
}

// settledOrders has 30 records in each of two partitions, three per second, and no writer.
func (x *topicSite) settledOrders() (began time.Time) {
	w := x.start()
	w.create("orders", 2)
	began = time.Now()
	for range 10 {
		w.upload(2, 3)
		time.Sleep(time.Second)
	}
	w.Stop()
	x.Audit()
	return began
}

func TestFetchCrossesCleanedOffsets(t *testing.T) {
	for _, chunkBytes := range []int64{0, 1 << 20} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			began, left, end := x.settledOrders(), []int64{7, 8, 10, 21}, int64(30)
			x.keepOnly(2, chunkBytes, left)
			w := x.start()
			for _, partitions := range []int32{2, 1} {
				if n := w.wantSurvivors(fetchOfAll(partitions), 0, end, left); n > 3 {
					t.Errorf("%d fetches for %d partitions", n, partitions)
				}
			}
			for millis, want := range map[int64]int64{0: 7, began.Add(4 * time.Second).UnixMilli(): 21, began.Add(9 * time.Second).UnixMilli(): -1, LargestTime: 21} {
				if got, _, err := w.ListOffset(t.Context(), orders0, millis); got != want || err != nil {
					t.Errorf("offset at time %d: %d, %v; want %d", millis, got, err, want)
				}
			}
			for _, delay := range []time.Duration{0, 0, 3 * time.Second} {
				x.GetDelay.Store(int64(delay))
				for from := end; from >= 0; from -= 1 + int64(delay.Seconds()) {
					for _, maxBytes := range []int{1, 1 << 20} {
						req := fetchOfAll(1 + int32(from+end)%2)
						req.MaxBytes = maxBytes
						w.wantSurvivors(req, from, end, left)
					}
				}
				x.GetDelay.Store(0)
				w.upload(2, 1) // on the disk, after a gap
				left, end = append(left, end), end+1
			}
		})
	}
}

func TestEarliestOffsetInAGap(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.settledOrders()
		left := []int64{13, 29}
		x.keepOnly(2, 1<<20, left)
		for _, start := range []int64{0, 1, 5, 14, 20} {
			w := x.start()
			if got, err := w.DeleteRecords(t.Context(), orders0, start); got != start || err != nil {
				t.Fatalf("deleted before %d, %v; want %d", got, err, start)
			}
			for i, event := range []func(){func() {}, func() { x.Rebuild(false) }, x.Audit, func() { x.Rebuild(false) }} {
				w.Stop()
				event()
				w = x.start()
				w.wantEarliest(1+int32(i%2), start)
				w.wantSurvivors(fetchOfAll(1), start, 30, left)
				x.Want(w.fetch(start-1).Err, ErrOffsetRange)
				if got, err := (topic.Finder{Catalog: x.Cat, Classes: x.Classes}).DeletedBefore(t.Context(), orders0Stream); got != start || err != nil {
					t.Fatalf("lag counts from %d, %v; want %d", got, err, start)
				}
			}
			w.Stop()
			if r := sitetest.Must(check.Fsck(t.Context(), x.Cat, x.Classes, check.Config{Deep: true}))(t); r.DamageTotal > 0 {
				t.Fatalf("%+v", r)
			}
		}
	})
}

func TestTrimsInAGap(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		began := x.settledOrders()
		x.keepOnly(1, 1<<20, []int64{13, 29})
		w := x.start()
		streams, id := w.broker.Parts().Streams, streamops.CursorID{Stream: orders0Stream, Name: "c"}
		sitetest.Must(streams.ResetCursor(t.Context(), id, segment.Pos{Epoch: 1, Seq: 2}))(t)
		sitetest.Must(w.caller.TrimBefore(t.Context(), orders0Stream, began.Add(time.Second), broker.DeleteOptions{}))(t)
		w.wantEarliest(1, 0)
		for _, before := range []int64{9, 20} { // only the second deletes a record
			sitetest.Must(w.DeleteRecords(t.Context(), orders0, before))(t)
			if got, _, err := streams.Cursors(t.Context(), streamops.CursorQuery{}); err != nil || got[0].Trimmed != (before == 20) || got[0].Lag != 2-before/20 {
				t.Fatalf("before %d: %+v, %v", before, got, err)
			}
		}
	})
}

func TestRestoreDownloadsCleanedBytesOnce(t *testing.T) {
	for partitions, rows := range map[int32]int{1: 6000, 12: 300} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, req := x.start(), fetchOfAll(partitions)
			w.create("orders", partitions)
			var left []int64
			for offset := 1; offset < rows; offset += 2 {
				left = append(left, int64(offset))
			}
			for i := range partitions {
				w.Write(ordersStream(i), localtier.AckShared, rows, 300)
				req.Partitions[i].MaxBytes = 20 << 10
			}
			w.Stop()
			x.Audit()
			stored := x.keepOnly(partitions, 256<<10, left)
			w = x.start()
			before := x.Reads.Counters()
			w.wantEarliest(partitions, 0)
			fetches := w.wantSurvivors(req, 0, int64(rows), left)
			read := x.Reads.Counters().BytesIn - before.BytesIn
			if t.Logf("%d partitions: %d bytes of %d in %d fetches", partitions, read, stored, fetches); read > stored*13/10 || fetches > rows/50 {
				t.Fail()
			}
		})
	}
}

func TestRetryOfACleanedBatch(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		send := func(sequence int32) error {
			batch := topic.Batch{Records: make([]topic.Record, 2), AckAll: true, Producer: &topic.Producer{ID: 7, Sequence: sequence}}
			pending, err := w.Produce(t.Context(), Produce{Topic: "orders", Batch: batch})
			if err == nil {
				_, err = pending.Wait(t.Context())
			}
			return err
		}
		for _, left := range [][]int64{{2, 4, 5}, {5}, nil} {
			for batch := range int32(3) {
				x.Must(send(2 * batch))
			}
			x.Want(send(8), topic.ErrSequence)
			if got := w.fetch(6); got.End != 6 {
				t.Fatalf("a retry was stored: %+v", got)
			}
			w.Stop()
			x.Audit()
			x.keepOnly(1, 0, left)
			w = x.start()
		}
	})
}

func TestDiskServesNoCleanedRow(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			w.create("orders", 1)
			x.Must(setConfig(t, w.Session, cleanupConfig, "compact"))
			w.publishPairs("a=1", "b=1", "c=1")
			if restart {
				w.Stop()
				x.Audit()
			}
			x.keepOnly(1, 0, []int64{2})
			progress := sitetest.Must(json.Marshal(cleaned.Progress{Through: segment.Pos{Epoch: 1, Seq: 3}}))(t)
			key := cleaned.Key(sitetest.Must(x.command().Definition(t.Context(), "orders"))(t).ID, 0)
			sitetest.Must(x.Cat.UpdateState(t.Context(), catalog.StateChange{Key: key, Value: progress, Expect: catalog.AnyVersion}))(t)
			if time.Sleep(2 * broker.ReadLeaseTime); restart {
				x.NextDir = w.Dir
				w = x.start()
			}
			if first, _, err := w.Log.LocalShard(t.Context(), 0); err != nil || (first > 3) != restart {
				t.Fatalf("restart %v: the disk starts at seq %d, %v", restart, first, err)
			}
			w.wantSurvivors(fetchOfAll(1), 0, 3, []int64{2})
		})
	}
}

func TestPrefetchedRowsAreCheckedForCleaning(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.settledOrders()
		x.Must(setConfig(t, x.command(), cleanupConfig, "compact"))
		w, req := x.start(), fetchOfAll(2)
		time.Sleep(2 * topicsPoll)
		req.MaxBytes = 1
		w.poll(&req)
		x.keepOnly(2, 1<<20, []int64{29})
		time.Sleep(2 * broker.ReadLeaseTime)
		w.wantSurvivors(req, 1, 30, []int64{29})
	})
}

// A partition of several chunks would also need its object's footer.
func TestRestoreOfASmallInterleavedPartition(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const batches, perBatch = 20, 600
		w, random := x.start(), rand.NewChaCha8([32]byte{})
		w.create("orders", 1)
		x.Must(setConfig(t, w.Session, cleanupConfig, "compact"))
		var left []int64
		for range batches {
			var batch topic.Batch
			for range perBatch / 2 {
				for range 2 {
					r := topic.Record{Key: strconv.AppendInt(nil, int64(len(left)), 10), Value: make([]byte, 16)}
					_, _ = random.Read(r.Value)
					batch.Records = append(batch.Records, r)
				}
				left = append(left, int64(2*len(left)+1))
			}
			sitetest.Must(sitetest.Must(w.Produce(t.Context(), Produce{Topic: "orders", Batch: batch}))(t).Wait(t.Context()))(t)
			w.Write("other", localtier.AckShared, 15*perBatch, 0)
		}
		w.Stop()
		x.Audit()
		w = x.start()
		ref := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream, Limit: 1}))(t).Refs[0]
		before := x.Reads.Counters().BytesIn
		w.wantEarliest(1, 0)
		w.wantSurvivors(fetchOfAll(1), 0, batches*perBatch, left)
		if read := x.Reads.Counters().BytesIn - before; read > ref.Stored*13/10 {
			t.Fatalf("read %d bytes of %d in %d chunks", read, ref.Stored, ref.Chunks)
		}
	})
}
