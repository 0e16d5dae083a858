package topics

import (
	"context"
	"fmt"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/localtier"
)

// interruptions are the ways in which a writer is replaced by another.
var interruptions = map[string]func(*topicWriter) *topicWriter{
	"none":    func(w *topicWriter) *topicWriter { return w },
	"stop":    func(w *topicWriter) *topicWriter { w.Stop(); return w.x.start() },
	"crash":   func(w *topicWriter) *topicWriter { w.Kill(); return w.x.start() },
	"rebuild": func(w *topicWriter) *topicWriter { w.Kill(); w.x.Rebuild(false); return w.x.start() },
}

// loseObject deletes an object, and accepts the loss of its records.
func (x *topicSite) loseObject(key string) {
	sitetest.Must(x.Bucket.Delete(x.T.Context(), []string{key}))(x.T)
	sitetest.Must(x.Cat.AcceptLoss(x.T.Context(), key, orders0Stream))(x.T)
}

// refillUpTo loses the imported offsets 5 to 8, and copies those before an offset again.
func (x *topicSite) refillUpTo(to int64) *topicWriter {
	x.loseObject(x.crashDuringImport(0))
	w := x.start()
	w.wantLatest(5)
	for offset := int64(5); offset < to; offset++ {
		x.Must(w.copyTo(1, offsetsIn(offset, offset+1, offset)))
	}
	return w
}

func TestAbandonedImportDoesNotReuseLostOffsets(t *testing.T) {
	for name, interrupt := range interruptions {
		for _, refilled := range []int64{5, 7, 9} {
			t.Run(fmt.Sprint(name, " after ", refilled), func(t *testing.T) {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					w := interrupt(x.refillUpTo(refilled))
					w.wantLatest(refilled)
					x.Must(setConfig(t, w.Session, importwire.Config, "abandoned source"))
					w = interrupt(w)
					w.Write(orders0Stream, localtier.AckShared, 1, 10)
					w.wantLatest(10)
					w.wantSurvivors(fetchOfAll(1), 9, 10, []int64{9})
					for offset := refilled; offset < 9; offset++ {
						x.Want(w.fetch(offset).Err, coldload.ErrLost)
					}
					sitetest.Must(w.DeleteRecords(t.Context(), orders0, 9))(t)
					w.wantRange(9, 10)
				})
			})
		}
	}
}

// forgetLostCount saves the end of orders0 as if its lost rows could not be counted exactly.
func (x *topicSite) forgetLostCount() {
	w, ctx := x.start(), x.T.Context()
	w.wantLatest(5)
	end, version, err := topic.LoadEnd(ctx, w.broker.State(), orders0Stream)
	x.Must(err)
	end.LostTo = 0
	x.Must(journal.Batch(ctx, func(ctx context.Context) error {
		return sitetest.ErrOf(w.broker.State().UpdateState(ctx, end.Put(orders0Stream, version)))
	}))
	w.Kill()
}

// The number of lost offsets can be an upper bound, so the source may end before them.
func TestFinishedImportContinuesAtItsEndAfterALoss(t *testing.T) {
	for name, interrupt := range interruptions {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(_ *testing.T, x *topicSite) {
				x.loseObject(x.crashDuringImport(0))
				x.forgetLostCount()
				w := x.start()
				x.Must(w.copyTo(1, offsetsIn(5, 6, 5)))
				w.finishCopy()
				for range 2 {
					w.Write(orders0Stream, localtier.AckShared, 1, 10)
					w = interrupt(w)
				}
				w.wantSurvivors(fetchOfAll(1), 0, 8, []int64{1, 3, 5, 6, 7})
			})
		})
	}
}

// The records are lost after the importer has copied them, so it finishes without a refill.
func TestFinishedImportDoesNotReuseLostOffsets(t *testing.T) {
	for name, interrupt := range interruptions {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(_ *testing.T, x *topicSite) {
				w := interrupt(x.refillUpTo(5))
				w.wantLatest(5)
				w.finishCopy()
				if got := w.fetch(9); got.Err != nil {
					x.T.Errorf("a consumer that had read the lost records got: %v", got.Err)
				}
				w.Write(orders0Stream, localtier.AckShared, 1, 10)
				w.wantLatest(10)
				x.Want(w.fetch(5).Err, coldload.ErrLost)
			})
		})
	}
}

func TestDeleteRecordsWaitsForARefill(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.refillUpTo(7)
		x.Want(sitetest.ErrOf(w.DeleteRecords(t.Context(), orders0, 6)), topic.ErrImporting)
		x.Must(w.copyTo(1, offsetsIn(7, 9, 7, 8)))
		sitetest.Must(w.DeleteRecords(t.Context(), orders0, 6))(t)
		w.wantSurvivors(fetchOfAll(1), 6, 9, []int64{6, 7, 8})
	})
}

func TestDeleteRecordsAfterAnImportEndsWithoutARefill(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.refillUpTo(7)
		w.finishCopy()
		sitetest.Must(w.DeleteRecords(t.Context(), orders0, 6))(t)
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		w.wantLatest(10)
		x.Want(w.fetch(7).Err, coldload.ErrLost)
	})
}

// Every span ends with a hole, and is lost once. Each reader has a new leader, without bookmarks.
func TestFetchCrossesRefilledLosses(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const end = 12
		w := x.start()
		w.createCopy(1)
		var copied []int64
		for from := int64(0); from < end; from += 4 {
			x.Must(w.copyTo(1, offsetsIn(from, from+4, from, from+1)))
			w.Write("later", localtier.AckShared, 1, 1)
			w.Kill()
			refs := x.refsOf(orders0Stream)
			x.loseObject(refs[len(refs)-1].Key)
			w = x.start()
			w.wantSurvivors(fetchOfAll(1), 0, from, copied)
			x.Must(w.copyTo(1, offsetsIn(from, from+4, from, from+1)))
			copied = append(copied, from, from+1)
		}
		w.finishCopy()
		for from := range int64(end) {
			w = interruptions["stop"](w)
			w.wantSurvivors(fetchOfAll(1), from, end, copied)
		}
	})
}
