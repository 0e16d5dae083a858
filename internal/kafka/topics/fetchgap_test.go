package topics

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// wantToEnd follows orders0 as a consumer does, and returns the end that it reaches.
func (w *topicWriter) wantToEnd(from int64, records int) int64 {
	w.x.T.Helper()
	for offset, seen := from, 0; ; {
		switch got := w.fetch(offset); {
		case got.Count > 0:
			offset, seen = got.Records[got.Count-1].Offset+1, seen+got.Count
		case got.AtEnd && offset < got.End:
			offset = got.End
		case got.Err != nil || got.AtEnd || offset != got.End || seen != records:
			w.x.T.Fatalf("from %d: stopped at %d after %d of %d records: %+v", from, offset, seen, records, got)
		default:
			return offset
		}
	}
}

func (x *topicSite) loseLastRows(term segment.Term) {
	next := sitetest.Must(x.Cat.Chain(x.T.Context(), segment.Chain{Epoch: 1}))(x.T).NextSeq
	x.Must(topic.RecordLoss(x.T.Context(), x.Cat, topic.OffsetGap{At: segment.Pos{Epoch: 1, Seq: next}, Term: term}))
}

func TestConsumersCrossTheGapsOfLosses(t *testing.T) {
	for _, c := range []struct{ written, deleted int64 }{{0, 0}, {5, 0}, {5, 3}, {5, 5}} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			if w.create("orders", 1); c.written > 0 {
				w.Write(orders0Stream, localtier.AckShared, int(c.written), 10)
				sitetest.Must(w.DeleteRecords(t.Context(), orders0, c.deleted))(t)
			}
			w.Stop()
			x.loseLastRows(1)
			x.loseLastRows(2)
			w = x.start()
			resumed := c.written + 2*topic.LossGap
			for added := range 2 {
				for _, from := range []int64{c.deleted, c.written, c.written + 2, c.written + topic.LossGap} {
					if end := w.wantToEnd(from, added+int(max(c.written-from, 0))); end != resumed+int64(added) {
						t.Fatalf("%+v: the end is %d", c, end)
					}
				}
				x.Want(w.fetch(c.deleted-1).Err, ErrOffsetRange)
				w.Write(orders0Stream, localtier.AckShared, 1, 10)
			}
			sitetest.Must(w.DeleteRecords(t.Context(), orders0, resumed+1))(t)
			x.Want(w.fetch(c.written).Err, ErrOffsetRange)
		})
	}
}

func TestGapMarkersKeepTheByteLimit(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 2)
		w.Stop()
		x.loseLastRows(1)
		req := FetchRequest{MinBytes: 1000, MaxBytes: 1, MaxWait: time.Minute, Partitions: []FetchPartition{{orders0, 0, 1000}, {Partition{"orders", 1}, 0, 1000}}}
		if got := fetchAll(t.Context(), x.start().Session, req); !got[0].AtEnd || got[1].AtEnd || got[1].Err != nil {
			t.Errorf("%+v", got)
		}
	})
}

func TestConsumerCrossesTheGapOfAnUnsavedEnd(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		w.Kill()
		sitetest.Must(x.Cat.DeleteStream(t.Context(), orders0Stream))(t) // as release 0.4.0, which saved no end
		x.Audit()
		for added := range 3 {
			w = x.start()
			if end := w.wantToEnd(5, added); end != int64(6+added) { // the shard had six rows
				t.Fatalf("the end is %d after %d new records", end, added)
			}
			x.Want(w.fetch(0).Err, ErrOffsetRange)
			w.Write(orders0Stream, localtier.AckShared, 1, 10)
			time.Sleep(time.Duration(added) * time.Minute) // the second owner saves the end again
			w.Kill()
		}
		x.Rebuild(false)
		x.start().wantToEnd(5, 3)
	})
}

func TestConsumerCrossesAGapWhoseDeletionIsUndone(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		w.Kill()
		sitetest.Must(x.Cat.DeleteStream(t.Context(), orders0Stream))(t) // not in the journal
		w = x.start()
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		w.Kill()
		x.Rebuild(false)
		x.start().wantToEnd(0, 6)
	})
}

func TestDeleteRecordsIncludesUnpublishedOnes(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		for _, c := range []struct{ before, start, end int64 }{{Latest, 10, 10}, {19, 19, 20}} {
			w.produce(10)
			sitetest.Must(w.DeleteRecords(t.Context(), orders0, c.before))(t)
			w.wantRange(c.start, c.end)
		}
	})
}

func TestSeekInAGapIsCheap(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.EnableMirror()
		w := x.start()
		w.create("orders", 1)
		w.produce(5) // only the first is published
		w.Kill()
		x.Rebuild(true)
		w = x.start()
		w.produce(8)
		w.Stop()
		x.Reshard(1)
		w = x.start()
		w.wantToEnd(0, 9)
		if got := fetchOne(x.Counted(), w.Session, orders0, 5, 1<<20, 0); got.Count != 8 || x.Queries.Load() > 30 {
			t.Errorf("%d records after %d queries: %v", got.Count, x.Queries.Load(), got.Err)
		}
	})
}
