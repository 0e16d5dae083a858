package topics

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// eraseOffsets erases the same records in the first partitions, and returns the offsets that are left in each.
func (x *topicSite) eraseOffsets(partitions int32, offsets ...int64) (left []int64) {
	reader := sitetest.Must(coldload.New(x.Cat, x.Classes, coldload.Config{Erasures: erasure.None()}))(x.T)
	for i := range partitions {
		var seqs []segment.Seq
		left = nil
		for row, err := range reader.Rows(x.T.Context(), ordersStream(i), segment.Pos{}, segment.Pos{}) {
			x.Must(err)
			if r, _ := topic.FromRow(row.Row); slices.Contains(offsets, r.Offset) {
				seqs = append(seqs, row.Seq)
			} else {
				left = append(left, r.Offset)
			}
		}
		x.Erase(ordersStream(i), seqs...)
	}
	return left
}

func TestFetchSkipsErasedRecords(t *testing.T) {
	for _, codec := range []records.Codec{records.Uncompressed, records.Gzip, records.Snappy, records.LZ4, records.Zstd} {
		for _, erased := range [][]int64{{0, 45}, {10, 11, 39, 40, 119}} {
			t.Run(fmt.Sprint(codec, erased), func(t *testing.T) {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					const partitions, end = 2, 120
					w := x.start()
					w.create("orders", partitions)
					for i := range int32(partitions) {
						w.produceEvents(Partition{"orders", i}, codec, 3, end/3)
					}
					x.Must(w.Log.Flush(t.Context()))
					w.consumeEvents("orders", partitions, 0, end, 1<<20)
					left := x.eraseOffsets(partitions, erased...)
					restart := func(between func()) func() {
						return func() {
							w.Stop()
							between()
							w = x.start()
						}
					}
					for _, step := range []func(){func() {}, restart(func() {}), restart(func() { x.Audit(); x.keepOnly(partitions, 1<<20, left) })} {
						step()
						for _, from := range []int64{0, 11, 41, end - 1} {
							w.wantSurvivors(fetchOfAll(partitions), from, end, left)
							w.wantSurvivors(fetchOfAll(1), from, end, left)
						}
						w.wantEarliest(partitions, 0)
					}
					w.upload(partitions, 1)
					w.wantSurvivors(fetchOfAll(partitions), 0, end+1, append(left, end))
				})
			})
		}
	}
}

func TestFetchSkipsErasedRecordsOfASparseBatch(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.sparseOrders(2, 1000, 8<<20)
		left, w := x.eraseOffsets(2, 3, 600), x.start()
		w.wantSurvivors(fetchOfAll(2), 0, 1000, left)
		w.wantSurvivors(fetchOfAll(1), 0, 1000, left)
	})
}

// Each case leaves records in one of the leader's caches, and then erases two of them.
func TestCachedRecordsAreNotSentOnceErased(t *testing.T) {
	const end = 4000
	for name, c := range map[string]struct {
		partitions        int32
		maxBytes, fetches int
		restart           bool
		cached            func(w *topicWriter, at prefetchKey) bool
	}{
		"prepared": {1, 2 * minFrameStop, 2, false, func(w *topicWriter, at prefetchKey) bool { return w.prefetches.preparedAt(at) != nil }},
		"prefetch": {2, 20_000, 1, true, func(w *topicWriter, at prefetchKey) bool { return len(w.prefetches.view(at).chunks) > 0 }},
		"open":     {1, 20_000, 3, true, func(w *topicWriter, at prefetchKey) bool { return w.readers.has(at) }},
	} {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w, req := x.start(), fetchOfAll(c.partitions)
				w.create("orders", c.partitions)
				for i := range c.partitions {
					w.produceEvents(Partition{"orders", i}, records.Uncompressed, end/100, 100)
					req.Partitions[i].MaxBytes = c.maxBytes
				}
				if x.Must(w.Log.Flush(t.Context())); c.restart {
					w.Stop()
					w = x.start()
				}
				for range c.fetches {
					for i, got := range fetchAll(t.Context(), w.Session, req) {
						req.Partitions[i].Offset += int64(got.Count)
					}
				}
				synctest.Wait()
				next := req.Partitions[0].Offset
				left := x.eraseOffsets(c.partitions, next+1, next+5)
				if open := sitetest.Must(w.openPartition(t.Context(), toRead, orders0))(t); !c.cached(w, prefetchKey{open, next}) {
					t.Fatalf("nothing is cached at offset %d", next)
				}
				w.wantSurvivors(req, next, end, left)
			})
		})
	}
}

func TestDetachedReadReturnsNoErasedRecord(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, req, hot := x.coldAndHot(1)
		x.GetDelay.Store(int64(3 * readPatience))
		w.Write(hot, localtier.AckShared, 1, 10)
		w.poll(&req)
		if time.Sleep(10 * time.Second); w.detached.buffered.Load() == 0 {
			t.Fatal("no record is buffered")
		}
		x.GetDelay.Store(0)
		w.wantSurvivors(fetchOfAll(1), 0, 3, x.eraseOffsets(1, 1))
	})
}

func TestRetryOfAnErasedBatchInAnOpenTransaction(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		c.begin(w, 1)
		retry := c.batch(0, 2)
		for range 3 {
			c.send(w, 1, 2)
		}
		w.Stop()
		x.Audit()
		x.keepOnly(1, 0, x.eraseOffsets(1, 1))
		w = x.start()
		x.Must(w.store(retry))
		x.Must(w.Log.Flush(t.Context()))
		c.commit()
		time.Sleep(txn.PollEvery)
		w.wantSurvivors(committedFetch(1, 0, 1<<20), 0, 6, []int64{0, 2, 3, 4, 5})
	})
}
