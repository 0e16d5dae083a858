package topics

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// restore rebuilds the catalog as a restore does, with a gap in the epochs and one in the offsets.
func (x *topicSite) restore() {
	ctx, store := x.T.Context(), x.Classes[string(segment.ClassStandard)].First()
	x.Must(backup.ReserveOffsets(ctx, x.Classes))
	sitetest.Must(store.PutOnce(ctx, rebuild.RestoreKey, []byte("{}"), nil))(x.T)
	x.Rebuild(false)
	sitetest.Must(store.Delete(ctx, []string{rebuild.RestoreKey}))(x.T)
}

// writeToAll adds records to each partition of orders, and leaves them unpublished.
func (w *topicWriter) writeToAll(partitions int32, records int) {
	for i := range partitions {
		w.Write(ordersStream(i), localtier.AckLocal, records, 10)
	}
}

func deletionsOfAll(partitions int32, before int64) (requests []*RecordDeletion) {
	for i := range partitions {
		requests = append(requests, &RecordDeletion{Partition: Partition{"orders", i}, Before: before})
	}
	return requests
}

func TestDeleteRecordsAfterARestoreSharesItsQueries(t *testing.T) {
	// Offsets 0 to 5 are compacted, and 6 to 8 are in a slot. After the gap, three are published and three are not.
	const resumed = 9 + topic.LossGap
	steps := []struct {
		before, start int64
		newOwner      bool
	}{
		{1, 1, true},
		{1, 1, true},
		{4, 4, false},
		{2, 4, true},
		{6, 6, false},
		{8, 8, false},
		{12, resumed, false},
		{resumed, resumed, false},
		{resumed + 1, resumed + 1, false},
		{resumed + 3, resumed + 3, false},
		{resumed + 4, resumed + 4, false},
		{resumed + 6, resumed + 6, false},
	}
	queries := map[int32][]int64{}
	for _, partitions := range []int32{3, 30} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.SegmentAge = time.Hour
			w := x.start()
			w.create("orders", partitions)
			w.writeToAll(partitions, 6)
			w.Stop()
			x.Audit()
			w = x.start()
			w.writeToAll(partitions, 3)
			w.Stop()
			x.restore()
			w = x.start()
			w.writeToAll(partitions, 3)
			for _, step := range steps {
				if step.newOwner {
					w.Stop()
					w = x.startIdle()
				}
				if step.before == resumed+1 {
					w.writeToAll(partitions, 3)
				}
				requests := deletionsOfAll(partitions, step.before)
				x.Queries.Store(0)
				w.DeleteRecordsOf(x.Counted(), requests)
				queries[partitions] = append(queries[partitions], x.Queries.Load())
				for _, r := range requests {
					if r.Err != nil || r.Start != step.start {
						t.Fatalf("got %+v, want the start %d", r, step.start)
					}
				}
			}
		})
	}
	if !slices.Equal(queries[3], queries[30]) {
		t.Errorf("queries of each request, by partitions: %v", queries)
	}
}

func TestDeleteRecordsInCleanedPartitionsSharesItsQueries(t *testing.T) {
	dead := []int64{0, 1, 3, 4, 5, 6, 7, 10}
	for _, chunkBytes := range []int64{0, 1 << 20} {
		queries := map[int32][]int64{}
		for _, partitions := range []int32{3, 30} {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w := x.start()
				w.create("orders", partitions)
				for range 4 { // so that the seqs of a gap are not consecutive
					w.writeToAll(partitions, 3)
				}
				w.Stop()
				x.Audit()
				cleaning := tiertest.Cleaning{ChunkBytes: chunkBytes, Dead: func(r *segment.Row) bool {
					rec, _ := topic.FromRow(*r)
					return slices.Contains(dead, rec.Offset)
				}}
				for i := range partitions {
					cleaning.Streams = append(cleaning.Streams, ordersStream(i))
				}
				(&tiertest.Tier{T: t, Catalog: x.Cat, Store: x.Classes[string(segment.ClassStandard)].First()}).Clean(cleaning)
				x.restore()
				for _, before := range []int64{1, 2, 3, 5, 4, 7, 9, 11} {
					w = x.startIdle() // a new owner, which remembers no earlier delete
					requests := deletionsOfAll(partitions, before)
					x.Queries.Store(0)
					w.DeleteRecordsOf(x.Counted(), requests)
					queries[partitions] = append(queries[partitions], x.Queries.Load())
					start := before
					if before == 4 {
						start = 5
					}
					for _, r := range requests {
						if r.Err != nil || r.Start != start {
							t.Fatalf("got %+v, want the start %d", r, start)
						}
					}
					w.Stop()
				}
			})
		}
		if !slices.Equal(queries[3], queries[30]) {
			t.Errorf("queries of each request, by partitions: %v", queries)
		}
	}
}

// untilQueries returns a context that ends after so many queries, as with one slow database session.
func (x *topicSite) untilQueries(limit int64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(x.Counted())
	x.Queries.Store(0)
	x.QueryDelay.Store(int64(time.Millisecond))
	go func() {
		defer cancel()
		for x.Queries.Load() < limit {
			if wakeup.Wait(ctx, time.Millisecond) != nil {
				return
			}
		}
	}()
	return ctx, cancel
}

func TestRetryOfDeleteRecordsKeepsItsProgress(t *testing.T) {
	const partitions, queriesPerAttempt = 20, 100
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", partitions)
		w.writeToAll(partitions, 3)
		w.Stop()
		x.Audit()
		for i := range int32(partitions) { // partitions that begin with lost rows are searched one by one
			plan := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: ordersStream(i)}))(t)
			sitetest.Must(x.Cat.AcceptLoss(t.Context(), plan.Refs[0].Key, ordersStream(i)))(t)
		}
		w = x.start()
		w.writeToAll(partitions, 2)
		w.Stop()
		w = x.startIdle()
		for attempt, done := 1, 0; done < partitions; attempt++ {
			ctx, cancel := x.untilQueries(queriesPerAttempt)
			requests := deletionsOfAll(partitions, 3)
			w.DeleteRecordsOf(ctx, requests)
			cancel()
			before := done
			done = len(slices.DeleteFunc(requests, func(r *RecordDeletion) bool { return r.Err != nil || r.Start != 3 }))
			if done <= before || attempt == 1 && done == partitions {
				t.Fatalf("attempt %d finished %d partitions, and the one before %d", attempt, done, before)
			}
		}
	})
}

func TestSeekBisectsAcrossARestore(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 3, 10)
		w.Stop()
		x.restore()
		w = x.start()
		w.Write(orders0Stream, localtier.AckShared, 3, 10)
		v := sitetest.Must(w.viewOfStream(t.Context(), orders0Stream))(t)
		for _, offset := range []int64{2, 4 + topic.LossGap, 5 + topic.LossGap} {
			at := sitetest.Must(v.bisect(t.Context(), offset))(t)
			if at.offset != offset {
				t.Errorf("offset %d: got %+v", offset, at)
			}
		}
	})
}
