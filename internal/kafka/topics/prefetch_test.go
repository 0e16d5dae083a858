package topics

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
)

// history stores uploads with two records for each partition, and leaves no writer.
func (x *topicSite) history(partitions int32, uploads int) {
	w := x.startIdle()
	w.create("orders", partitions)
	for range uploads {
		w.upload(partitions, 2)
	}
	w.Stop()
}

// replay consumes a request's partitions between two offsets. It pauses after each fetch.
func (w *topicWriter) replay(req FetchRequest, from, end int64, pause time.Duration) {
	for i := range req.Partitions {
		req.Partitions[i].Offset = from
	}
	for fetches := 0; slices.ContainsFunc(req.Partitions, func(p FetchPartition) bool { return p.Offset < end }); fetches++ {
		for i, got := range fetchAll(w.x.Counted(), w.Session, req) {
			p := &req.Partitions[i]
			misplaced := got.Count > 0 && got.Records[0].Offset != p.Offset
			if got.Err != nil || misplaced || fetches > 1000 {
				w.x.T.Errorf("fetch %d at %+v: %+v", fetches, *p, got.Fetched)
				return
			}
			p.Offset += int64(got.Count)
		}
		time.Sleep(pause)
	}
}

func (w *topicWriter) wantNoPrefetches() {
	time.Sleep(openReadIdle + 2*topicsPoll)
	ps := w.prefetches
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.free() != ps.limit || ps.decoded != 0 || ps.replays+len(ps.byLog)+len(ps.downloading) != 0 {
		w.x.T.Errorf("%d bytes of %d replays are left in %d logs", ps.limit-ps.free(), ps.replays, len(ps.byLog))
	}
}

func TestReplayQueriesDoNotGrowWithPartitions(t *testing.T) {
	for _, n := range []int32{8, 40} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.history(n, 6)
			for _, layout := range []string{"slots", "a pack", "an earlier epoch"} {
				switch layout {
				case "a pack":
					x.Audit()
				case "an earlier epoch":
					x.Reshard(1)
				}
				for _, from := range []int64{0, 5} {
					w, req := x.startIdle(), fetchOfAll(n)
					req.MaxBytes = 300 * int(n) // so that leases expire before all is read
					w.replay(req, from, 12, broker.ReadLeaseTime)
					if queries, gets := x.Queries.Swap(0), x.Gets.Swap(0); queries > 20 || gets > 8 {
						t.Errorf("%d partitions in %s, from %d: %d queries and %d GETs", n, layout, from, queries, gets)
					}
					w.Stop()
				}
			}
		})
	}
}

func TestSharedSeekPassesMirroredRows(t *testing.T) {
	for _, n := range []int32{4, 20} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.history(n, 3)
			x.EnableMirror()
			w := x.startIdle()
			for i := range n {
				w.Write(ordersStream(i), localtier.AckMirrored, 1, 10)
			}
			if w.replay(fetchOfAll(n), 3, 7, 0); x.Queries.Load() > 20 {
				t.Errorf("%d partitions: %d queries", n, x.Queries.Load())
			}
		})
	}
}

func TestMembersShareDownloads(t *testing.T) {
	const partitions, uploads = 20, 10
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.history(partitions, uploads)
		for _, members := range []int{2, 10} {
			w, done := x.startIdle(), make(chan struct{})
			x.GetDelay.Store(int64(30 * time.Millisecond))
			for own := range slices.Chunk(fetchOfAll(partitions).Partitions, partitions/members) {
				go func() {
					w.replay(FetchRequest{Partitions: own, MinBytes: 1, MaxBytes: 1 << 20}, 0, 2*uploads, 0)
					done <- struct{}{}
				}()
			}
			for range members {
				<-done
			}
			if gets := x.Gets.Swap(0); gets > 2*uploads { // the first member starts alone
				t.Errorf("%d members: %d GETs", members, gets)
			}
			w.Stop()
		}
	})
}

func TestReplayStaysWithinItsMemory(t *testing.T) {
	const partitions, uploads = 4, 60
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.history(partitions, uploads)
		for _, limit := range []int64{32 << 10, 64 << 10} {
			w, req := x.startIdle(), fetchOfAll(partitions)
			w.prefetches.mu.Lock()
			w.prefetches.limit = limit
			w.prefetches.mu.Unlock()
			w.replay(req, 0, 1, time.Second)
			if gets := x.Gets.Swap(0); gets >= uploads {
				t.Errorf("limit %d: %d GETs for a consumer that has stopped", limit, gets)
			}
			w.wantNoPrefetches()
			if w.replay(req, 0, 2*uploads, 0); x.Gets.Swap(0) > 2*uploads {
				t.Errorf("limit %d: the partitions did not share their GETs", limit)
			}
			w.Stop()
		}
	})
}

func TestRefsOfSeveralChunksAreShared(t *testing.T) {
	for _, n := range []int32{4, 32} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.history(n, 4)
			x.Audit()
			left := []int64{0, 1, 2, 3, 5, 6, 7}
			x.keepOnly(n, 0, left)
			if ref := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream}))(t).Refs[0]; ref.Chunks < 2 {
				t.Fatalf("the ref has %d chunks", ref.Chunks)
			}
			w := x.startIdle()
			if w.replay(fetchOfAll(n), 5, 8, 0); x.Queries.Load() > 20 {
				t.Errorf("%d partitions: %d queries", n, x.Queries.Load())
			}
			w.wantSurvivors(fetchOfAll(n), 0, 8, left)
		})
	}
}

func TestPrefetchThatSpansACleaningIsDiscarded(t *testing.T) {
	const partitions, uploads, last = 2, 60, 119
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.history(partitions, uploads)
		x.Must(setConfig(t, x.command(), cleanupConfig, "compact"))
		w, req := x.startIdle(), fetchOfAll(partitions)
		w.prefetches.mu.Lock()
		w.prefetches.limit = 64 << 10
		w.prefetches.mu.Unlock()
		req.MaxBytes = 1
		w.poll(&req)
		synctest.Wait()
		x.keepOnly(partitions, 1<<20, []int64{last})
		cleanedKey := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream}))(t).Refs[0].Key

		// A larger allowance lets the downloads continue into the cleaned object.
		key := prefetchKey{sitetest.Must(w.openPartition(t.Context(), toRead, orders0))(t), 1}
		w.prefetches.mu.Lock()
		w.prefetches.limit = maxPrefetched
		r := w.prefetches.byKey[key].replay
		w.prefetches.mu.Unlock()
		w.startDownloads(t.Context(), r)
		time.Sleep(2 * broker.ReadLeaseTime)
		chunks := w.prefetches.view(key).chunks
		if slices.IndexFunc(chunks, func(c prefetchedChunk) bool { return c.object == cleanedKey }) < 1 {
			t.Fatalf("the %d prefetched chunks are not from both before and after the cleaning", len(chunks))
		}
		w.wantSurvivors(req, 1, last+1, []int64{last})
	})
}

func TestStuckConsumersDoNotStopAReplay(t *testing.T) {
	const partitions, uploads = 6, 40
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.history(partitions, uploads)
		lost := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream}))(t).Refs[0]
		sitetest.Must(x.Reads.Delete(t.Context(), []string{lost.Key}))(t)
		w := x.startIdle()
		w.prefetches.mu.Lock()
		w.prefetches.limit = 64 << 10
		w.prefetches.mu.Unlock()
		member := func(i int) FetchRequest {
			return FetchRequest{Partitions: fetchOfAll(partitions).Partitions[2*i:][:2], MinBytes: 1, MaxBytes: 1 << 20}
		}
		w.replay(member(0), 2, 3, 0) // it then stops reading
		x.GetDelay.Store(int64(30 * time.Millisecond))
		failed := make(chan error)
		go func() { failed <- fetchAll(t.Context(), w.Session, member(1))[0].Err }()
		w.replay(member(2), 2, 2*uploads, 0)
		if err := <-failed; !Unreadable(err) {
			t.Errorf("the fetch of the lost object: %v", err)
		}
		w.wantNoPrefetches()
	})
}

func TestWaitingFetchReadsOnlyChangedPartitions(t *testing.T) {
	for _, n := range []int32{4, 40} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, req := x.startIdle(), fetchOfAll(n)
			w.create("orders", n)
			time.Sleep(2 * topicsPoll)
			req.MaxWait = time.Minute
			time.AfterFunc(10*time.Second, func() { w.upload(1, 1) })
			records, viewed := w.poll(&req), 0
			synctest.Wait()
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, p := range w.partitions {
				if !p.viewed.olderThan(5 * time.Second) {
					viewed++
				}
			}
			if records != 1 || viewed != 1 {
				t.Errorf("%d records from %d of %d partitions", records, viewed, n)
			}
		})
	}
}

func TestRelistedPartitionsStayIdle(t *testing.T) {
	for _, n := range []int32{4, 40} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			c, req := x.startIdle().follow(n), fetchOfAll(n)
			req.Session, req.Emit = c.req.Session, func(int, *topic.Record) {}
			c.upload(1, 1)
			req.Session.SetAll(&req)
			if results := c.Fetch(t.Context(), req); len(results) != 1 || results[0].Count != 1 {
				t.Errorf("%d partitions: %+v", n, results)
			}
		})
	}
}

func TestLoneLookupsLoadTheirNeighbours(t *testing.T) {
	var queries []int64
	for _, n := range []int32{2 * loneRun, 8 * loneRun} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.history(n, 1)
			w := x.startIdle()
			wantStart := func(index int32, want int64) {
				l := &OffsetLookup{Partition: Partition{"orders", index}, Timestamp: Earliest}
				if w.ListOffsets(x.Counted(), []*OffsetLookup{l}); l.Offset != want || l.Err != nil {
					t.Errorf("%+v, want offset %d", l, want)
				}
			}
			for i := range n {
				wantStart(i, 0)
			}
			queries = append(queries, x.Queries.Load())
			sitetest.Must(x.loneCommand().caller.Delete(t.Context(), orders0Stream, broker.DeleteOptions{Force: true}))(t)
			wantStart(0, 2)
		})
	}
	if queries[1] > queries[0] {
		t.Errorf("queries by size: %v", queries)
	}
}

// startIdle waits for the writer's first poll for changed topics, which can close new partitions.
func (x *topicSite) startIdle() *topicWriter {
	w := x.start()
	time.Sleep(2 * topicsPoll)
	return w
}

func TestReplayStaysSharedAfterAFailedDownload(t *testing.T) {
	const partitions, uploads = 40, 3
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.history(partitions, uploads)
		w := x.startIdle()
		x.GetDelay.Store(int64(time.Hour))
		time.AfterFunc(readTime-time.Millisecond, func() { x.GetDelay.Store(0) })
		if w.replay(fetchOfAll(partitions), 0, 2*uploads, 0); x.Gets.Load() >= partitions {
			t.Errorf("%d GETs", x.Gets.Load())
		}
	})
}
