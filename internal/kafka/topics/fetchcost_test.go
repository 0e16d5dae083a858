package topics

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func ordersStream(i int32) string { return fmt.Sprint("topics/orders/", i) }

func fetchOfAll(partitions int32) FetchRequest {
	req := FetchRequest{MinBytes: 1, MaxBytes: 1 << 20}
	for i := range partitions {
		req.Partitions = append(req.Partitions, FetchPartition{Partition{"orders", i}, 0, 1 << 20})
	}
	return req
}

func TestTailingMakesNoQuery(t *testing.T) {
	for _, ack := range []localtier.Ack{localtier.AckShared, localtier.AckMirrored} {
		for _, consumers := range []int{2, 20} {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				if ack == localtier.AckMirrored {
					x.EnableMirror()
				}
				w, results := x.start(), make(chan fetchedRecords, consumers)
				w.create("orders", 1)
				time.Sleep(2 * topicsPoll)
				x.Must(w.fetch(0).Err)
				for offset := range int64(consumers) {
					fetch := func() { results <- fetchOne(x.Counted(), w.Session, orders0, offset, 1<<20, time.Minute) }
					for range consumers - 1 {
						go fetch()
					}
					time.Sleep(time.Duration(offset) * 700 * time.Millisecond)
					w.Write(orders0Stream, ack, 1, 10)
					if fetch(); x.Queries.Load() != 0 { // this consumer comes after the record
						t.Fatalf("%s, record %d: %d queries", ack, offset, x.Queries.Load())
					}
					if synctest.Wait(); len(results) != consumers {
						t.Fatalf("%d of %d consumers were woken", len(results), consumers)
					}
					for range consumers {
						if got := <-results; got.Count != 1 || got.Records[0].Offset != offset {
							t.Fatalf("at %d: %+v", offset, got)
						}
					}
				}
			})
		}
	}
}

func TestOlderLocalRowsShareOneCheck(t *testing.T) {
	for _, n := range []int32{3, 30} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, req := x.start(), fetchOfAll(n)
			w.create("orders", n)
			time.Sleep(2 * topicsPoll)
			w.upload(n, 1)
			w.poll(&req)
			w.upload(n, 1)
			time.Sleep(2 * broker.ReadLeaseTime)
			for range n {
				if got := fetchAll(x.Counted(), w.Session, req); got[n-1].Count != 1 || x.Queries.Load() != 2 {
					t.Fatalf("%d partitions and consumers: %+v after %d queries", n, got[n-1], x.Queries.Load())
				}
			}
		})
	}
}

// upload publishes one slot with rows of the first partitions.
func (w *topicWriter) upload(partitions int32, rows int) {
	for i := range partitions {
		w.Write(ordersStream(i), localtier.AckLocal, rows, 10)
	}
	w.x.Must(w.Log.Flush(w.x.T.Context()))
}

func TestFetchAfterADeleteReturnsNoDeletedRecord(t *testing.T) {
	trim := func(x *topicSite, by *Session) error {
		last := sitetest.Must(x.Cat.Stream(x.T.Context(), orders0Stream))(x.T).Last
		return sitetest.ErrOf(by.caller.Trim(x.T.Context(), orders0Stream, broker.Position{Pos: last}, broker.DeleteOptions{}))
	}
	force := broker.DeleteOptions{Force: true}
	for name, del := range map[string]func(*topicSite, *Session) error{
		"trim": trim,
		"trim by time": func(x *topicSite, by *Session) error {
			return sitetest.ErrOf(by.caller.TrimBefore(x.T.Context(), orders0Stream, time.Now().Add(1), force))
		},
		"rm": func(x *topicSite, by *Session) error {
			return sitetest.ErrOf(by.caller.Delete(x.T.Context(), orders0Stream, force))
		},
		"rm --prefix": func(x *topicSite, by *Session) error {
			return sitetest.ErrOf(by.caller.DeletePrefix(x.T.Context(), broker.PrefixDelete{Prefix: "topics/", Force: true}))
		},
		"an older release": func(x *topicSite, _ *Session) error {
			defer time.Sleep(broker.ReadLeaseTime)
			return sitetest.ErrOf(x.Cat.DeleteStream(x.T.Context(), orders0Stream))
		},
	} {
		for _, source := range []string{"new rows", "checked rows", "a download"} {
			for _, elsewhere := range []bool{false, true} {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					w, req := x.start(), fetchOfAll(2)
					w.create("orders", 2)
					time.Sleep(2 * topicsPoll)
					switch w.upload(2, 5); source {
					case "checked rows":
						time.Sleep(2 * broker.ReadLeaseTime)
					case "a download":
						w.Stop()
						w = x.start()
					}
					req.MaxBytes = 1
					w.poll(&req)
					w.poll(&req)
					by := w.Session
					if elsewhere {
						by = x.loneCommand()
					}
					x.Must(del(x, by))
					if got := fetchAll(t.Context(), w.Session, req)[0]; !isOffsetRange(got.Err) {
						t.Errorf("%s of %s, elsewhere %v: %+v", name, source, elsewhere, got)
					}
				})
			}
		}
	}
}

func TestUnknownPartitionsShareOneQuery(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		time.Sleep(2 * topicsPoll)
		for _, n := range []int32{100, 1000} {
			req := fetchOfAll(n)
			for i := range n / 2 {
				req.Partitions[i].Topic = fmt.Sprint("missing-", i)
			}
			for _, got := range fetchAll(x.Counted(), w.Session, req) {
				x.Want(got.Err, ErrNoTopic)
			}
			if queries := x.Queries.Swap(0); queries != 1 {
				t.Errorf("%d partitions: %d queries", n, queries)
			}
		}
	})
}

// drain fetches a number of records, and returns what that read from the bucket.
func (w *topicWriter) drain(req FetchRequest, records int) (gets, bytes int64) {
	before := w.x.Reads.Counters()
	for records > 0 {
		n := w.poll(&req)
		if records -= n; n == 0 {
			w.x.T.Fatalf("an empty response, with %d records left", records)
		}
	}
	read := w.x.Reads.Counters().Sub(before)
	return read.Requests[objstore.OpGet], read.BytesIn
}

func TestLaggingConsumerReadsEachUploadOnce(t *testing.T) {
	const uploads, rows = 36, 60
	for _, n := range []int32{3, 30} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			w.create("orders", n)
			for range uploads {
				w.upload(n, rows/int(n))
			}
			for _, maxBytes := range []int{1 << 20, 3000} {
				w.Stop()
				w = x.start()
				req := fetchOfAll(n)
				req.MaxBytes = maxBytes
				if gets, _ := w.drain(req, uploads*rows); gets != uploads || w.prefetches.bytes != 0 {
					t.Errorf("%d partitions, %d bytes at a time: %d GETs, and %d bytes are left", n, maxBytes, gets, w.prefetches.bytes)
				}
			}
			req, records := fetchOfAll(n), uploads*rows
			for i := range req.Partitions {
				req.Partitions[i].Offset, records = int64(i), records-i
			}
			if gets, _ := w.drain(req, records); gets > uploads {
				t.Errorf("%d partitions at different offsets: %d GETs", n, gets)
			}
		})
	}
}

func TestSmallPartitionsAreReadWithoutLargeOnes(t *testing.T) {
	for _, large := range []int{50_000, 500_000} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			w.create("orders", 3)
			for range 4 {
				w.Write(ordersStream(1), localtier.AckLocal, 1, large)
				w.upload(3, 5)
			}
			w.Stop()
			w = x.start()
			for n := 1; n <= 2; n++ {
				req := fetchOfAll(int32(n))
				req.Partitions[n-1].Index = 2
				if _, bytes := w.drain(req, 20*n); bytes > int64(n)*20*60 {
					t.Errorf("%d partitions beside %d bytes: downloaded %d", n, large, bytes)
				}
			}
		})
	}
}

func TestSharedDownloadReportsALostUpload(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, req := x.start(), fetchOfAll(2)
		w.create("orders", 2)
		for _, partitions := range []int32{2, 1, 2} {
			w.upload(partitions, 3)
		}
		w.Stop()
		w = x.start()
		key := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream, Limit: 3}))(t).Refs[1].Key
		sitetest.Must(x.Bucket.Delete(t.Context(), []string{key}))(t)
		if n := w.poll(&req); n != 9 {
			t.Errorf("%d records outside the loss", n)
		}
		x.Want(fetchAll(t.Context(), w.Session, req)[0].Err, coldload.ErrLost)
	})
}

func TestDownloadServesAPartitionThatIsFarAhead(t *testing.T) {
	d := &sharedDownload{bytes: 1000}
	for _, first := range []segment.Seq{1000, 1} {
		s := &sharedStream{prefetchPlan: &prefetchPlan{}, share: &downloadShare{free: d.bytes, starved: true}}
		for seq := first; seq < first+20; seq++ {
			s.planned = append(s.planned, catalog.Ref{First: seq, Chunks: 1, Key: fmt.Sprint(seq), Raw: 100 - chunkBytes})
		}
		d.streams = append(d.streams, s)
	}
	if d.choose(); d.streams[0].taken != 2 || d.streams[1].taken != 7 {
		t.Errorf("took %d and %d refs", d.streams[0].taken, d.streams[1].taken)
	}
}

func TestHousekeepingKeepsRecordsForAFollower(t *testing.T) {
	const partitions, behind = 3, 4
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.startIdle()
		w.create("orders", partitions)
		for end := int64(0); end < 70; end += behind { // one upload per second
			for range behind {
				w.upload(partitions, 1)
				time.Sleep(time.Second)
			}
			w.replay(fetchOfAll(partitions), end, end+behind, 0)
		}
		if gets := x.Gets.Load(); gets != 0 {
			t.Errorf("%d GETs", gets)
		}
	})
}
