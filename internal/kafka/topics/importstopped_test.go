package topics

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// crashDuringImport copies the offsets before 5 and those before 9 into two objects, deletes some
// records, and leaves the end unsaved. It returns the key of the second object.
func (x *topicSite) crashDuringImport(deleteBefore int64) string {
	w := x.start()
	w.createCopy(1)
	x.Must(w.copyTo(1, offsetsIn(0, 5, 1, 3)))
	x.Must(w.copyTo(1, offsetsIn(5, 9, 5, 6, 7, 8)))
	key := x.refsOf(orders0Stream)[1].Key
	w.Write("later", localtier.AckShared, 1, 1)
	sitetest.Must(w.DeleteRecords(x.T.Context(), orders0, deleteBefore))(x.T)
	w.Kill()
	time.Sleep(2 * localtier.DefaultLeaseTime)
	return key
}

// wantStopped checks that no span is accepted, wherever it starts. It returns the partition's end.
func (w *topicWriter) wantStopped() int64 {
	t := w.x.T
	t.Helper()
	end := sitetest.Must(w.Log.Topics().End(t.Context(), orders0Stream))(t).Next
	for _, in := range []topic.Imported{offsetsIn(0, 5, 1, 3), offsetsIn(5, 9, 5), offsetsIn(end, end), offsetsIn(end, end+1, end)} {
		w.x.Want(w.copyTo(1, in), topic.ErrImportStopped)
	}
	return end
}

// wantStopUntilDeleted also checks that the stop survives a rebuild, and that the import can start over.
func (x *topicSite) wantStopUntilDeleted() {
	w := x.start()
	w.wantStopped()
	w.Kill()
	x.Rebuild(false)
	w = x.start()
	w.wantStopped()
	x.Must(w.DeleteTopic(x.T.Context(), "orders"))
	w.createCopy(1)
	x.Must(w.copyTo(1, offsetsIn(0, 5, 1, 3)))
}

func TestImportStopsIfADamagedPartitionIsEmptied(t *testing.T) {
	for by, empty := range emptyings {
		t.Run(by, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				lost := x.crashDuringImport(0)
				sitetest.Must(x.Bucket.Delete(t.Context(), []string{lost}))(t)
				if by == "topic retention" { // an auditor reports a missing object as an error
					sitetest.Must(x.Cat.AcceptLoss(t.Context(), lost, orders0Stream))(t)
				}
				x.Must(empty(t.Context(), x))
				x.wantStopUntilDeleted()
			})
		})
	}
}

func TestImportStopsIfAPartitionIsEmptiedBeforeItsRefill(t *testing.T) {
	for name, interrupt := range interruptions {
		for _, by := range []string{"rm of release 0.6.0", "trim"} {
			t.Run(by+" and "+name, func(t *testing.T) {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					w := x.refillUpTo(5)
					x.Must(emptyings[by](t.Context(), x))
					w = interrupt(w)
					w.wantStopped()
					x.Must(setConfig(t, w.Session, importwire.Config, "abandoned source"))
					w.Write(orders0Stream, localtier.AckShared, 1, 10)
					w.wantLatest(10)
				})
			})
		}
	}
}

func TestImportStopsIfAllAfterATrimIsLost(t *testing.T) {
	for _, before := range []int64{3, 5, 7} {
		for _, rebuilt := range []bool{false, true} {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				lost := x.crashDuringImport(before)
				sitetest.Must(x.Bucket.Delete(t.Context(), []string{lost}))(t)
				if rebuilt {
					x.Rebuild(false)
				} else {
					sitetest.Must(x.Cat.AcceptLoss(t.Context(), lost, orders0Stream))(t)
				}
				if keepsARecord := before < 5; keepsARecord {
					x.Must(x.start().copyTo(1, offsetsIn(5, 9, 5, 6, 7, 8)))
					return
				}
				x.wantStopUntilDeleted()
			})
		}
	}
}

func TestImportStopsIfItsOnlyObjectIsTrimmedAndLost(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, ctx := x.start(), t.Context()
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 3, 0, 1, 2)))
		sitetest.Must(w.DeleteRecords(ctx, orders0, 1))(t)
		w.Kill()
		lost := x.refsOf(orders0Stream)[0].Key
		sitetest.Must(x.Bucket.Delete(ctx, []string{lost}))(t)
		sitetest.Must(x.Cat.AcceptLoss(ctx, lost, orders0Stream))(t)
		x.wantStopUntilDeleted()
	})
}

// recordOnlyTheTrim writes what an auditor does for an emptied partition.
func (x *topicSite) recordOnlyTheTrim() {
	t := x.T
	s := sitetest.Must(x.Cat.Stream(t.Context(), orders0Stream))(t)
	trim := &segment.TrimRecord{Epoch: 1, N: 1, Streams: []segment.StreamTrim{{Name: s.Name, LiveFrom: s.Last.Next()}}}
	sitetest.Must(x.Reads.PutOnce(t.Context(), segment.TrimKey(trim.Chain(), 1), sitetest.Must(segment.EncodeTrim(trim))(t), nil))(t)
}

// While the bucket is full, a delete journals nothing. An auditor later records only the trim.
func TestImportStopsIfARebuildFindsATrimWithoutItsEnd(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.crashDuringImport(0)
		x.recordOnlyTheTrim()
		x.Rebuild(false)
		w := x.start()
		end := w.wantStopped()
		if end < 9 {
			t.Errorf("producers would reuse the offsets from %d on", end)
		}
		x.Must(setConfig(t, w.Session, importwire.Config, "abandoned source"))
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		w.wantLatest(end + 1)
	})
}

func TestImportContinuesAfterDeletesWithoutALoss(t *testing.T) {
	for _, before := range []int64{5, 7, 9} {
		for _, rebuilt := range []bool{false, true} {
			inTopicSite(t, 1, func(_ *testing.T, x *topicSite) {
				x.crashDuringImport(before)
				if rebuilt {
					x.Rebuild(false)
				}
				x.Must(x.start().copyTo(1, offsetsIn(9, 10, 9)))
			})
		}
	}
}

// The entries of the mark and of the delete both fail, and an auditor records only the trim.
func TestRebuildFinishesTheDeletionOfAnEmptiedCopy(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.crashDuringImport(0)
		ctx, cat := t.Context(), x.Cat
		isEmptied := func() bool {
			s := sitetest.Must(cat.Stream(ctx, orders0Stream))(t)
			return s.Last.Less(s.LiveFrom)
		}
		var marking atomic.Bool
		x.failJournal(func() bool { return marking.Swap(false) || isEmptied() })
		w := x.start()
		time.Sleep(3 * topicsPoll)
		synctest.Wait() // or the poll of this instant could get the failure
		marking.Store(true)
		x.Want(w.DeleteTopic(ctx, "orders"), catalog.ErrUnavailable)
		time.Sleep(3 * topicsPoll)
		if !isEmptied() {
			t.Fatal("the deletion did not continue")
		}
		w.Kill()
		x.recordOnlyTheTrim()
		x.Rebuild(false)
		w = x.start()
		time.Sleep(3 * topicsPoll)
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 5, 1, 3)))
	})
}
