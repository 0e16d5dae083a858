package topics

import (
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
)

// coldAndHot returns a fetch of partitions that have three records in the bucket only, followed by
// an empty one, whose stream it also returns.
func (x *topicSite) coldAndHot(cold int32) (w *topicWriter, req FetchRequest, hot string) {
	w = x.start()
	w.create("orders", cold+1)
	req = FetchRequest{MinBytes: 1, MaxBytes: 1 << 20, MaxWait: readPatience}
	for i := range cold + 1 {
		if hot = fmt.Sprint("topics/orders/", i); i < cold {
			w.Write(hot, localtier.AckShared, 3, 10)
		}
		req.Partitions = append(req.Partitions, FetchPartition{Partition{"orders", i}, 0, 1 << 20})
	}
	w.Stop()
	return x.start(), req, hot
}

// poll fetches once, advances the offsets, and returns the number of records.
func (w *topicWriter) poll(req *FetchRequest) (records int) {
	w.x.T.Helper()
	for i, got := range fetchAll(w.x.T.Context(), w.Session, *req) {
		w.x.Must(got.Err)
		for _, r := range got.Records {
			if r.Offset != req.Partitions[i].Offset || len(r.Value) != 10 {
				w.x.T.Fatalf("partition %d at %d: %+v", i, req.Partitions[i].Offset, r)
			}
			req.Partitions[i].Offset++
		}
		records += got.Count
	}
	return records
}

func TestHungBucketDelaysOnlyItsPartitions(t *testing.T) {
	for _, cold := range []int32{1, 3 * maxDetached} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, req, hot := x.coldAndHot(cold)
			x.GetDelay.Store(int64(time.Hour))
			for i := range 5 {
				w.Write(hot, localtier.AckShared, 1, 10)
				began := time.Now()
				if n := w.poll(&req); n != 1 || time.Since(began) > slowRound+readPatience || i > 0 && time.Since(began) > readPatience {
					t.Fatalf("%d cold partitions, fetch %d: %d records after %v", cold, i, n, time.Since(began))
				}
			}
			lookups := []*OffsetLookup{{Partition: orders0}, {Partition: Partition{"orders", cold}, Timestamp: Earliest}}
			if w.ListOffsets(t.Context(), lookups); lookups[0].Err == nil || lookups[1].Err != nil {
				t.Errorf("lookups: %+v and %+v", lookups[0], lookups[1])
			}
		})
	}
}

func TestSlowBucketStarvesNoPartition(t *testing.T) {
	var gets []int64
	for _, delay := range []time.Duration{0, readPatience / 2, 3 * readPatience} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			const cold = 20
			w, req, hot := x.coldAndHot(cold)
			x.GetDelay.Store(int64(delay))
			records := 0
			for range 10 {
				w.Write(hot, localtier.AckShared, 1, 10)
				began := time.Now()
				if records += w.poll(&req); time.Since(began) > slowRound+2*readPatience {
					t.Errorf("delay %v: a fetch took %v", delay, time.Since(began))
				}
				time.Sleep(time.Second)
			}
			gets = append(gets, x.Reads.Counters().Requests[objstore.OpGet])
			if records != 3*cold+10 || w.detached.buffered.Load() != 0 {
				t.Errorf("delay %v: %d records, and %d bytes are buffered", delay, records, w.detached.buffered.Load())
			}
		})
	}
	if t.Log(gets); gets[2] > 2*gets[0] { // the store hedges a slow request once
		t.Errorf("GETs by delay: %v", gets)
	}
}

func TestDetachedReadReturnsNoDeletedRecord(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, req, hot := x.coldAndHot(1)
		x.GetDelay.Store(int64(3 * readPatience))
		w.Write(hot, localtier.AckShared, 1, 10)
		w.poll(&req)
		if time.Sleep(10 * time.Second); w.detached.buffered.Load() == 0 {
			t.Fatal("no record is buffered")
		}
		sitetest.Must(w.caller.Delete(t.Context(), orders0Stream, broker.DeleteOptions{}))(t)
		x.Want(w.fetch(0).Err, ErrOffsetRange)
	})
}

func TestSlowEndDelaysOnlyItsPartition(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.Write(orders0Stream, localtier.AckShared, 3, 10)
		w.Kill()
		w = x.start()
		w.create("orders", 2)
		x.GetDelay.Store(int64(time.Hour))
		produce := func(index int32) (int64, error) {
			pending, err := w.Produce(t.Context(), Produce{Topic: "orders", Partition: index, Batch: topic.Batch{Retries: true, Records: []topic.Record{{}}}})
			if err != nil {
				return -1, err
			}
			return pending.Wait(t.Context())
		}
		began := time.Now()
		for range 3 {
			x.Want(sitetest.ErrOf(produce(0)), broker.ErrBusy)
			sitetest.Must(produce(1))(t)
		}
		if time.Since(began) > endPatience+time.Second {
			t.Errorf("the batches took %v", time.Since(began))
		}
		x.GetDelay.Store(0)
		time.Sleep(2 * topicsStepTime)
		if offset, err := produce(0); offset != 3 {
			t.Errorf("after the outage: %d, %v", offset, err)
		}
	})
}

func TestMetadataDuringACatalogOutage(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, names := x.start(), []string{"a", "b", "c"}
		for _, name := range names {
			w.create(name, 1)
		}
		time.Sleep(2 * topicsPoll)
		x.QueryDelay.Store(int64(time.Hour))
		for _, q := range []MetadataQuery{{Topics: names}, {All: true}} {
			if m := sitetest.Must(w.Metadata(x.Counted(), q))(t); len(m.Topics) != 3 || len(m.Topics[2].Leaders) != 1 || x.Queries.Load() != 1 {
				t.Errorf("%+v after %d queries", m, x.Queries.Load())
			}
		}
		m := sitetest.Must(w.Metadata(x.Counted(), MetadataQuery{Topics: []string{"a", "new"}}))(t)
		if err := m.Topics[1].Err; m.Topics[0].Err != nil || err == nil || chainread.IsAny(err, ErrNoTopic) {
			t.Errorf("with a topic that may exist: %+v", m)
		}
	})
}

func TestOldTopicIDNeverNamesTheNewTopic(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		old := sitetest.Must(w.Directory(t.Context()))(t)
		req := FetchRequest{Partitions: []FetchPartition{{MaxBytes: 100}}, IDs: []UUID{old.ByName["orders"].UUID()}, MinBytes: 1, MaxBytes: 100, MaxWait: time.Minute}
		waiting := make(chan error)
		go func() { waiting <- fetchAll(t.Context(), w.Session, req)[0].Err }()
		time.Sleep(time.Second)
		x.Must(w.DeleteTopic(t.Context(), "orders"))
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		x.Want(<-waiting, ErrNoTopic)
		x.Want(fetchAll(t.Context(), w.Session, req)[0].Err, ErrNoTopicID)
		x.Must(w.DeleteListed(t.Context(), old, []Deletion{{Name: "orders"}})[0])
		w.wantRange(0, 1)
	})
}

func TestLargestTimeAndStartAfterATakeover(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		for _, batch := range [][]int64{{9, 8, 2}, {3, 7, 7}, {1}} {
			p := Produce{Topic: "orders", Batch: topic.Batch{AckAll: true}}
			for _, millis := range batch {
				p.Records = append(p.Records, topic.Record{Time: millis * 1e6})
			}
			sitetest.Must(sitetest.Must(w.Produce(t.Context(), p))(t).Wait(t.Context()))(t)
		}
		for start, want := range []timedOffset{{0, 9}, {1, 8}, {4, 7}, {4, 7}, {4, 7}, {5, 7}, {6, 1}, {-1, -1}} {
			sitetest.Must(w.DeleteRecords(t.Context(), orders0, int64(start)))(t)
			w.Stop()
			w = x.start()
			if got := w.fetch(7); got.Start != int64(start) {
				t.Errorf("from %d: %+v", start, got)
			}
			if offset, millis, err := w.ListOffset(t.Context(), orders0, LargestTime); err != nil || (timedOffset{offset, millis}) != want {
				t.Errorf("from %d: got %d at %d, %v; want %v", start, offset, millis, err, want)
			}
		}
	})
}

func TestDetachedReadsOfOneCallerLeaveRoomForAnother(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, req, _ := x.coldAndHot(1)
		if !w.detached.slots.TryAcquire(w.broker.Accounts().Named("User:heavy"), maxDetached) {
			t.Fatal("the slots are not free")
		}
		x.GetDelay.Store(int64(3 * readPatience))
		records := 0
		for range 20 {
			records += w.poll(&req)
			time.Sleep(time.Second)
		}
		if records != 3 {
			t.Errorf("%d records from the bucket", records)
		}
	})
}
