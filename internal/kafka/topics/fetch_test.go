package topics

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestFetchSeesOnlySafeRows(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		waiting := make(chan fetchedRecords, 1)
		await := func(offset int64) { waiting <- fetchOne(t.Context(), w.Session, orders0, offset, 1<<20, time.Minute) }
		go await(0)
		w.Write(orders0Stream, localtier.AckLocal, 3, 10)
		if synctest.Wait(); len(waiting) > 0 {
			t.Fatalf("a fetch returned before the upload: %+v", <-waiting)
		}
		w.wantUnpublished(0, 0, 3)
		began := time.Now()
		x.Must(w.Log.Flush(t.Context()))
		if got := <-waiting; len(got.Records) != 3 || time.Since(began) > time.Second {
			t.Fatalf("%d records after %v: %v", len(got.Records), time.Since(began), got.Err)
		}

		w.Stop()
		x.EnableMirror()
		w = x.start()
		w.Write("first", localtier.AckShared, 1, 1) // opens the gate
		go await(3)
		synctest.Wait()
		began = time.Now()
		w.Write(orders0Stream, localtier.AckMirrored, 2, 10)
		if got := <-waiting; len(got.Records) != 2 || time.Since(began) > 100*time.Millisecond {
			t.Fatalf("%d mirrored records after %v: %v", len(got.Records), time.Since(began), got.Err)
		}
		if st := sitetest.Must(x.Cat.Stream(t.Context(), orders0Stream))(t); st.Last.Seq != 4 {
			t.Fatalf("the mirrored rows were published: %+v", st)
		}
		w.Write(orders0Stream, localtier.AckLocal, 1, 10)
		w.wantUnpublished(0, 5, 6)
		if start, err := w.DeleteRecords(t.Context(), orders0, 4); start != 4 || err != nil {
			t.Fatalf("deleting a mirrored record: %d, %v", start, err)
		}
		w.wantRange(4, 6)
	})
}

func TestIdleFetchesAreFree(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		x.Must(w.fetch(5).Err)
		w.Write("other", localtier.AckShared, 1, 1)
		store := x.Classes[string(segment.ClassStandard)][0]
		before := store.Counters()
		var consumers sync.WaitGroup
		for range 1000 {
			consumers.Go(func() {
				for range 3 {
					if got := fetchOne(x.Counted(), w.Session, orders0, 5, 1<<20, 500*time.Millisecond); got.Err != nil || got.End != 5 || len(got.Records) > 0 {
						t.Errorf("%+v", got)
					}
				}
			})
		}
		consumers.Wait()
		requests := x.Reads.Counters().Requests[objstore.OpGet]
		for _, n := range store.Counters().Sub(before).Requests {
			requests += n
		}
		if x.Queries.Load() != 0 || requests != 0 {
			t.Errorf("%d queries and %d bucket requests", x.Queries.Load(), requests)
		}
		if fetchOne(x.Counted(), w.Session, orders0, 0, 1<<20, 0); x.Queries.Load() == 0 {
			t.Error("the test counts no queries")
		}
	})
}

func TestFetchKeepsItsLimits(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 2)
		w.Write(orders0Stream, localtier.AckShared, 10, 1000)
		w.Write("topics/orders/1", localtier.AckShared, 10, 1000)
		for _, c := range []struct{ each, total, first, second int }{{1, 1, 1, 0}, {1, 1 << 20, 1, 0}, {2500, 1 << 20, 2, 2}, {1 << 20, 12000, 10, 1}} {
			got := fetchAll(t.Context(), w.Session, FetchRequest{MaxBytes: c.total, Partitions: []FetchPartition{{orders0, 0, c.each}, {Partition{"orders", 1}, 0, c.each}}})
			if len(got[0].Records) != c.first || len(got[1].Records) != c.second || got[1].End != 10 {
				t.Errorf("%+v: %d and %d records, %v, %v", c, len(got[0].Records), len(got[1].Records), got[0].Err, got[1].Err)
			}
		}
		began := time.Now()
		got := fetchAll(t.Context(), w.Session, FetchRequest{MinBytes: 5000, MaxBytes: 1 << 20, MaxWait: time.Second, Partitions: []FetchPartition{{orders0, 8, 1 << 20}}})
		if len(got[0].Records) != 2 || time.Since(began) != time.Second {
			t.Errorf("below the minimum: %d records after %v", len(got[0].Records), time.Since(began))
		}
	})
}

func TestHistoryIsDownloadedOnce(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const batches, rows = 24, 400
		w := x.start()
		w.create("orders", 1)
		for i := range batches {
			w.Write(orders0Stream, localtier.AckShared, rows, 500+i%3*500)
		}
		w.Stop()
		x.Audit()
		var stored int64
		for info, err := range x.Reads.List(t.Context(), segment.StreamPrefix(orders0Stream), "") {
			x.Must(err)
			stored += info.Size
		}
		for _, pause := range []time.Duration{0, catchUpPause + time.Second} { // with and without an open read
			w = x.start()
			before, opened := x.Reads.Counters(), false
			for offset := int64(0); offset < batches*rows; time.Sleep(pause) {
				got := fetchOne(t.Context(), w.Session, orders0, offset, 100<<10, 0)
				if got.Err != nil || len(got.Records) == 0 || got.Records[0].Offset != offset {
					t.Fatalf("at %d: %d records, %v", offset, len(got.Records), got.Err)
				}
				offset, opened = offset+int64(len(got.Records)), opened || w.readers.open > 0
			}
			read := x.Reads.Counters().Sub(before).BytesIn
			if t.Logf("pause %v: downloaded %d of %d bytes", pause, read, stored); read < stored*9/10 || read > stored*12/10 || opened != (pause == 0) {
				t.Errorf("pause %v: downloaded %d of %d bytes; open read: %v", pause, read, stored, opened)
			}
			w.Stop()
		}

		w = x.start()
		var offset int64
		for range 3 {
			offset += int64(len(fetchOne(t.Context(), w.Session, orders0, offset, 10<<10, 0).Records))
		}
		sitetest.Must(x.Cat.DeleteStream(t.Context(), orders0Stream))(t)
		x.Want(w.fetch(offset).Err, ErrOffsetRange) // although the open read has the rows
	})
}

func TestLostRowsAreAnError(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		for range 3 {
			w.Write(orders0Stream, localtier.AckShared, 3, 10)
		}
		w.Stop()
		w = x.start()
		key := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream, Limit: 3}))(t).Refs[1].Key
		sitetest.Must(x.Bucket.Delete(t.Context(), []string{key}))(t)
		for range 2 {
			if got := w.fetch(0); len(got.Records) != 3 || got.Err != nil {
				t.Fatalf("before the loss: %d records, %v", len(got.Records), got.Err)
			}
			for offset := range int64(3) {
				x.Want(w.fetch(3+offset).Err, coldload.ErrLost)
			}
			before := x.Reads.Counters()
			x.Want(w.fetch(3).Err, coldload.ErrLost)
			if n := x.Reads.Counters().Sub(before).Requests[objstore.OpGet]; n > 0 {
				t.Errorf("a retry made %d requests", n)
			}
			time.Sleep(lossMemory)
			if got := w.fetch(6); len(got.Records) != 3 || got.Err != nil {
				t.Fatalf("after the loss: %d records, %v", len(got.Records), got.Err)
			}
			_, _ = x.Cat.AcceptLoss(t.Context(), key, "") // the second time, there is nothing to accept
		}
		sitetest.Must(w.DeleteRecords(t.Context(), orders0, 6))(t)
		w.wantRange(6, 9)
	})
}

// The next offset is only an estimate if the last rows are lost and the earlier ones are deleted.
func TestConsumerCrossesTheGapAfterLostLastRows(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		w.Write("other", localtier.AckShared, 50, 10)
		for range 2 {
			w.Write(orders0Stream, localtier.AckShared, 3, 10)
		}
		w.Stop()
		_, version, err := topic.LoadEnd(ctx, x.Cat, orders0Stream)
		x.Must(err)
		sitetest.Must(x.Cat.UpdateState(ctx, topic.End{}.Put(orders0Stream, version)))(t) // as after a crash
		last := sitetest.Must(x.Cat.Plan(ctx, catalog.PlanRequest{Stream: orders0Stream, Limit: 2}))(t).Refs[1]
		sitetest.Must(x.Cat.TrimStream(ctx, orders0Stream, last.FirstPos()))(t)
		sitetest.Must(x.Bucket.Delete(ctx, []string{last.Key}))(t)
		sitetest.Must(x.Cat.AcceptLoss(ctx, last.Key, orders0Stream))(t)

		w = x.start()
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		lost := w.fetch(3)
		x.Want(lost.Err, coldload.ErrLost)
		sitetest.Must(w.DeleteRecords(ctx, orders0, lost.End-1))(t)
		if got := w.fetch(6); len(got.Records) != 1 || got.Err != nil {
			t.Errorf("a consumer that had read every record got %d records, %v", len(got.Records), got.Err)
		}
	})
}

func TestOffsetsSurviveEveryChange(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		w.wantRange(0, 0)
		add := func(n int) { w.Write(orders0Stream, localtier.AckShared, n, 10) }
		add(3)
		time.Sleep(time.Second)
		second := time.Now().UnixMilli()
		add(3)
		for timestamp, want := range map[int64]int64{0: 0, second: 3, second + 1: -1} {
			if got, _, err := w.ListOffset(ctx, orders0, timestamp); got != want || err != nil {
				t.Fatalf("offset at %d: %d, %v; want %d", timestamp, got, err, want)
			}
		}
		for before, want := range []int64{0, 1, 2} {
			if start, err := w.DeleteRecords(ctx, orders0, int64(before)); start != want || err != nil {
				t.Fatalf("delete before %d: %d, %v", before, start, err)
			}
		}
		x.Want(sitetest.ErrOf(w.DeleteRecords(ctx, orders0, 7)), ErrOffsetRange)
		w.wantRange(2, 6)

		t.Log("takeover")
		w.Write(orders0Stream, localtier.AckLocal, 2, 10)
		w.Kill()
		w = x.start()
		add(1)
		w.wantRange(2, 7)

		t.Log("reshard and compaction")
		w.Stop()
		x.Reshard(2)
		w = x.start()
		w.wantRange(2, 7)
		add(2)
		x.Audit()
		w.wantRange(2, 9)

		t.Log("rebuild")
		id := sitetest.Must(w.Metadata(ctx, MetadataQuery{}))(t).Controller
		w.Stop()
		x.Rebuild(false)
		w = x.start()
		if m := sitetest.Must(w.Metadata(ctx, MetadataQuery{All: true}))(t); len(m.Topics) != 1 || m.Topics[0].Leaders[0] != id {
			t.Fatalf("after the rebuild: %+v, want the leader %d", m, id)
		}
		add(1)
		w.wantRange(2, 10)

		t.Log("all records deleted just before a crash")
		sitetest.Must(w.DeleteRecords(ctx, orders0, Latest))(t)
		w.Kill()
		w = x.start()
		w.wantRange(10, 10)

		t.Log("rm and purge")
		add(2)
		sitetest.Must(w.caller.Delete(ctx, orders0Stream, broker.DeleteOptions{Purge: true}))(t)
		w.wantRange(12, 12)
		x.Audit()
		w.Kill()
		w = x.start()
		add(2)
		w.wantRange(12, 14)

		t.Log("complete expiry after a takeover")
		w.Kill()
		w = x.start()
		x.Must(w.AlterTopic(ctx, "orders", map[string]*string{"retention.ms": new("60000")}, false))
		x.Audit()
		x.Audit()
		w.wantRange(14, 14)
		w.Kill()
		w = x.start()
		w.wantRange(14, 14)
		add(1)
		w.wantRange(14, 15)
	})
}

func TestFetchCrossesTheGapOfALoss(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		w.Stop()
		next := sitetest.Must(x.Cat.Chain(t.Context(), segment.Chain{Epoch: 1}))(t).NextSeq
		x.Must(topic.RecordLoss(t.Context(), x.Cat, topic.OffsetGap{At: segment.Pos{Epoch: 1, Seq: next}}))
		w = x.start()
		const resumed = 5 + topic.LossGap
		x.Must(w.fetch(7).Err)
		if got := fetchOne(x.Counted(), w.Session, orders0, 7, 1<<20, time.Second); got.Err != nil || len(got.Records) > 0 || got.End != resumed || x.Queries.Load() > 0 {
			t.Fatalf("waiting in the gap: %+v after %d queries", got, x.Queries.Load())
		}
		w.Write(orders0Stream, localtier.AckShared, 3, 10)
		for _, c := range []struct{ from, first, n int64 }{{2, 2, 3}, {0, 0, 5}, {5, resumed, 3}, {7, resumed, 3}, {9, resumed, 3}, {resumed + 1, resumed + 1, 2}} {
			if got := w.fetch(c.from); got.Err != nil || int64(len(got.Records)) != c.n || got.Records[0].Offset != c.first {
				t.Errorf("%+v: %+v", c, got)
			}
		}
	})
}

func TestFetchReportsMissingOffsets(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		w.Stop()
		// Three records are gone, and the catalog has no trace of them.
		end, _, err := topic.LoadEnd(t.Context(), x.Cat, orders0Stream)
		x.Must(err)
		end.Next += 3
		sitetest.Must(x.Cat.UpdateState(t.Context(), end.Put(orders0Stream, catalog.AnyVersion)))(t)
		w = x.start()
		w.Write(orders0Stream, localtier.AckShared, 2, 10)
		for offset := range int64(10) {
			if got := w.fetch(offset); 5 <= offset && offset < 8 {
				x.Want(got.Err, coldload.ErrLost)
			} else if got.Err != nil || got.Records[0].Offset != offset {
				t.Errorf("at %d: %+v", offset, got)
			}
		}
	})
}

func TestFetchAfterARebuildWithALostSlot(t *testing.T) {
	for _, own := range []bool{true, false} { // whether the slot had records of the partition
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			w.create("orders", 1)
			w.Write(orders0Stream, localtier.AckShared, 4, 10)
			w.Stop()
			x.Reshard(1)
			w = x.start()
			w.Write(orders0Stream, localtier.AckShared, 2, 10)
			next, lost := int64(6), "unrelated"
			if own {
				next, lost = 9, orders0Stream
			}
			w.Write(lost, localtier.AckShared, 3, 10)
			refs := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: lost, Limit: 9}))(t).Refs
			w.Write(orders0Stream, localtier.AckShared, 2, 10)
			w.Stop()
			// Without the next slot's metadata, a rebuild cannot tell which streams the slot had.
			later := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream, Limit: 9}))(t).Refs
			key := later[len(later)-1].Key
			body, _, err := x.Reads.ReadAll(t.Context(), key, 1<<20)
			x.Must(err)
			sitetest.Must(x.Bucket.Delete(t.Context(), []string{refs[len(refs)-1].Key, key}))(t)
			sitetest.Must(x.Reads.PutOnce(t.Context(), key, body, nil))(t)
			x.Rebuild(false)
			for _, offset := range []int64{5, 0, 2, 6, 7, next, next + 1} {
				w = x.start() // without bookmarks
				got := w.fetch(offset)
				if 6 <= offset && offset < next {
					x.Want(got.Err, coldload.ErrLost)
				} else if got.Err != nil || got.Records[0].Offset != offset || got.End != next+2 {
					t.Errorf("at %d: %+v", offset, got)
				}
				w.Stop()
			}
			w = x.start()
			if got := w.fetch(int64(len(w.fetch(0).Records))); (got.Err != nil) != own {
				t.Errorf("after the records before the slot: %+v", got)
			}
		})
	}
}

func TestReplacedLeaderDoesNotResetConsumers(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		old := x.start()
		old.create("orders", 1)
		old.wantRange(0, 0)
		x.start().Write(orders0Stream, localtier.AckShared, 3, 10)
		x.Want(old.fetch(3).Err, localtier.ErrNotOwner)
	})
}

// The replaced leader's disk lacks its successor's records, which must not look deleted.
func TestReplacedLeaderDoesNotLoadItsSuccessorsEnd(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		old := x.start()
		old.create("orders", 1)
		old.Write("other", localtier.AckShared, 1, 10)
		old.wantRange(0, 0)
		x.start().Write(orders0Stream, localtier.AckShared, 3, 10)
		old.Log.Topics().Reload(orders0Stream) // as after some minutes without use
		x.Want(old.fetch(0).Err, localtier.ErrNotOwner)
		x.Must(old.Log.Topics().Load(t.Context(), []string{orders0Stream}))
		if old.Log.Topics().Loaded(orders0Stream) {
			t.Fatal("it has loaded the end together with those of other partitions")
		}
	})
}
