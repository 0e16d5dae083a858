package topics

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
)

// putsPerEntry is the cost of an acknowledged change: its journal entry, and the witness before and after.
const putsPerEntry = 3

func (x *topicSite) putsOf(request func()) int64 {
	before := x.Puts.Load()
	request()
	return x.Puts.Load() - before
}

// deleteInAll deletes records of each partition of orders in one request.
func (w *topicWriter) deleteInAll(partitions int32, before, wantStart int64) {
	w.x.T.Helper()
	var requests []*RecordDeletion
	for i := range partitions {
		requests = append(requests, &RecordDeletion{Partition: Partition{"orders", i}, Before: before})
	}
	w.DeleteRecordsOf(w.x.T.Context(), requests)
	for _, r := range requests {
		if r.Err != nil || r.Start != wantStart {
			w.x.T.Fatalf("got %+v, want the start %d", r, wantStart)
		}
	}
}

func TestDeleteRecordsSharesItsWrites(t *testing.T) {
	const shards = 2
	for _, partitions := range []int32{10, 100} {
		inTopicSite(t, shards, func(t *testing.T, x *topicSite) {
			x.EnableMirror()
			w := x.start()
			w.create("orders", partitions)
			for _, c := range []struct{ before, start int64 }{{2, 2}, {6, 6}, {Latest, 9}} {
				for i := range partitions {
					w.Write(topic.DefaultPrefix.Stream("orders", i), localtier.AckMirrored, 3, 10)
				}
				request := func() { w.deleteInAll(partitions, c.before, c.start) }
				if first, repeat := x.putsOf(request), x.putsOf(request); first > shards+putsPerEntry || repeat > 0 {
					t.Errorf("%d partitions, before %d: %d writes, and %d for a repeat", partitions, c.before, first, repeat)
				}
			}
			w.Stop()
			x.Rebuild(false)
			w = x.start()
			w.deleteInAll(partitions, 0, 9)
			for _, before := range []int64{5, Latest} { // a new owner cannot tell what the journal has
				request := func() { w.deleteInAll(partitions, before, 9) }
				if first, repeat := x.putsOf(request), x.putsOf(request); first > 2*putsPerEntry || repeat > 0 {
					t.Errorf("%d partitions of a new owner, before %d: %d writes, and %d for a repeat", partitions, before, first, repeat)
				}
			}
		})
	}
}

func TestDeleteRecordsHasAResultForEachPartition(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 2)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		requests := []*RecordDeletion{{Partition: orders0, Before: 3}, {Partition: Partition{"orders", 1}, Before: 1}, {Partition: orders0, Before: 2}}
		w.DeleteRecordsOf(t.Context(), requests)
		for i, want := range []error{nil, ErrOffsetRange, nil} {
			x.Want(requests[i].Err, want)
		}
		w.wantRange(3, 5)
	})
}

func TestRetryOfAnUnjournaledDeleteRecordsIsFinal(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var failing atomic.Bool
		x.failJournal(failing.Load)
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		failing.Store(true)
		x.Want(sitetest.ErrOf(w.DeleteRecords(t.Context(), orders0, 3)), catalog.ErrUnavailable)
		failing.Store(false)
		w.deleteInAll(1, 3, 3)
		w.Kill()
		x.Rebuild(false)
		x.start().wantRange(3, 5)
	})
}

func TestGrowingAndDeletingTopicsSharesWrites(t *testing.T) {
	for _, count := range []int{3, 30} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			var names []string
			var growths []Growth
			for i := range count {
				names = append(names, fmt.Sprint("t", i))
				growths = append(growths, Growth{names[i], 2})
				w.create(names[i], 1)
				w.Write(topic.DefaultPrefix.Stream(names[i], 0), localtier.AckShared, 1, 10)
			}
			if puts := x.putsOf(func() { x.Must(w.GrowTopics(t.Context(), growths, false)[names[count-1]]) }); puts != putsPerEntry {
				t.Errorf("%d writes to grow %d topics", puts, count)
			}
			if puts := x.putsOf(func() { x.Must(errors.Join(w.DeleteTopics(t.Context(), names)...)) }); puts > 4*putsPerEntry {
				t.Errorf("%d writes for %d topics", puts, count)
			}
		})
	}
}
