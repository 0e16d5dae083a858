package topics

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func startingAt(offset int64, id string) topic.Imported {
	return topic.Imported{To: offset, Trimmed: true, TopicID: id}
}

func TestRefusedSpansStoreNothing(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		id := w.createCopy(1)
		sitetest.Must(w.Log.Topics().Import(t.Context(), orders0Stream, offsetsIn(0, 3, 1)))(t)
		for _, in := range []topic.Imported{offsetsIn(0, 3, 1), offsetsIn(4, 5, 4), offsetsIn(2, 2), startingAt(9, id)} {
			x.Want(w.copyTo(1, in), topic.ErrImportOffset)
		}
		for _, in := range []topic.Imported{offsetsIn(3, 2), offsetsIn(3, 5, 5), offsetsIn(3, 9, 4, 4), offsetsIn(3, 1<<60)} {
			x.Want(w.copyTo(1, in), localtier.ErrInvalid)
		}
		large := offsetsIn(3, 9, 3, 4)
		large.Batches[0].Records[1].Value = make([]byte, segment.MaxFrameBytes)
		x.Want(w.copyTo(1, large), localtier.ErrTooLarge)
		x.Must(w.copyTo(1, offsetsIn(3, 3))) // the barrier acknowledges the first span
		w.Kill()
		x.start().wantLatest(3)
	})
}

func TestImportedPartitionsShareTheirWrites(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		const partitions = 200
		w := x.start()
		for _, in := range []topic.Imported{startingAt(7, w.createCopy(partitions)), offsetsIn(7, 10, 8), offsetsIn(10, 10)} {
			if puts := x.putsOf(func() { x.Must(w.copyTo(partitions, in)) }); puts > 6 {
				t.Errorf("%d PUTs for the offsets %d to %d", puts, in.From, in.To)
			}
		}
	})
}

func TestImportedStartIsSetOnce(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		old, ctx := x.start(), t.Context()
		id := old.createCopy(1)
		old.wantLatest(0)
		w := x.start()
		w.wantLatest(0)
		sitetest.Must(w.Log.Topics().Import(ctx, orders0Stream, startingAt(100, id)))(t)
		x.Want(w.copyTo(1, startingAt(120, id)), topic.ErrImportOffset)
		if old.copyTo(1, startingAt(130, id)) == nil {
			t.Fatal("the replaced owner set a second start")
		}
		old.Kill()
		w.Kill()
		x.Rebuild(false)
		x.Must(streamops.ForgetEnds(ctx, x.Cat, map[string]catalog.Stream{"topics/other/0": {}}))
		w = x.start()
		w.finishCopy()
		w.wantRange(100, 100)
		w.Write(orders0Stream, localtier.AckShared, 2, 10)
		w.wantRange(100, 102)

		x.Must(w.DeleteTopic(ctx, "orders"))
		next := w.createCopy(1)
		x.Want(w.copyTo(1, startingAt(100, id)), topic.ErrClosed)
		x.Must(w.fetch(0).Err) // leaves a bookmark
		x.Must(w.copyTo(1, startingAt(50, next)))
		x.Want(w.fetch(0).Err, ErrOffsetRange)
		w.wantEarliest(1, 50)
		x.Must(w.DeleteTopic(ctx, "orders"))
		w.create("orders", 1)
		w.Kill()
		x.Rebuild(false)
		x.start().wantRange(0, 0)
	})
}

func TestBarrierJournalsAnInterruptedStart(t *testing.T) {
	inTopicSite(t, 1, func(_ *testing.T, x *topicSite) {
		var failing atomic.Bool
		x.failJournal(failing.Load)
		w := x.start()
		id := w.createCopy(1)
		failing.Store(true)
		x.Want(w.copyTo(1, startingAt(100, id)), topic.ErrUncertain)
		failing.Store(false)
		x.Must(w.copyTo(1, offsetsIn(100, 100)))
		w.Kill()
		x.Rebuild(false)
		x.start().wantLatest(100)
	})
}

func TestOnlyALossAfterTheImportLeavesAGap(t *testing.T) {
	inTopicSite(t, 1, func(_ *testing.T, x *topicSite) {
		w := x.start()
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
		for _, term := range []segment.Term{1, 1, 2} { // the first loss is recorded again after the import
			w.Stop()
			x.loseLastRows(term)
			w = x.start()
			w.wantLatest(5 + int64(term-1)*topic.LossGap)
			x.wantGaps(int(term - 1))
			w.finishCopy()
		}
	})
}

func TestImportRefillsALostSlot(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
		x.Must(w.copyTo(1, offsetsIn(5, 9, 6)))
		w.Write("later", localtier.AckShared, 1, 1)
		w.Kill()
		sitetest.Must(x.Bucket.Delete(t.Context(), []string{x.refsOf(orders0Stream)[1].Key}))(t)
		x.Rebuild(false)
		w = x.start()
		w.wantLatest(5)
		x.Must(w.copyTo(1, offsetsIn(5, 9, 6)))
		w.finishCopy()
		w.wantSurvivors(fetchOfAll(1), 0, 9, []int64{1, 6})
	})
}

func TestImportRefillsItsFirstRecords(t *testing.T) {
	for _, start := range []int64{0, 100} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, ctx := x.start(), t.Context()
			if id := w.createCopy(1); start > 0 {
				x.Must(w.copyTo(1, startingAt(start, id)))
			}
			x.Must(w.copyTo(1, offsetsIn(start, start+5, start, start+3)))
			w.Write("later", localtier.AckShared, 1, 1)
			w.Kill()
			lost := x.refsOf(orders0Stream)[0].Key
			sitetest.Must(x.Bucket.Delete(ctx, []string{lost}))(t)
			sitetest.Must(x.Cat.AcceptLoss(ctx, lost, orders0Stream))(t)
			w = x.start()
			w.wantLatest(start)
			x.Must(w.copyTo(1, offsetsIn(start, start+5, start, start+3)))
			w.finishCopy()
			w.Stop()
			w = x.start()
			w.wantSurvivors(fetchOfAll(1), start, start+5, []int64{start, start + 3})
			if start > 0 { // nothing shows where the lost rows began, until the source's start is set again
				x.Want(w.fetch(0).Err, coldload.ErrLost)
				sitetest.Must(w.DeleteRecords(ctx, orders0, start))(t)
			}
			w.wantEarliest(1, start)
			w.wantSurvivors(fetchOfAll(1), start, start+5, []int64{start, start + 3})
		})
	}
}

func TestEmptiedImportKeepsItsEnd(t *testing.T) {
	for by, empty := range emptyings {
		t.Run(by, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w := x.start()
				w.createCopy(1)
				x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
				w.Kill()
				time.Sleep(2 * localtier.DefaultLeaseTime)
				x.Must(empty(t.Context(), x))
				x.Rebuild(false)
				w = x.start()
				w.wantLatest(5)
				w.wantEarliest(1, 5)
				x.Must(w.copyTo(1, offsetsIn(5, 6, 5)))
			})
		})
	}
}

func TestNativeAppendsWaitForTheEndOfAnImport(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, o := x.start(), localtier.AppendOptions{Ack: localtier.AckShared}
		_, resume, err := w.Log.PauseStreams(t.Context(), orders0Stream, false)
		x.Must(err)
		inFlight := make(chan error)
		go func() { inFlight <- w.appendPair("k=v", o) }()
		synctest.Wait()
		w.createCopy(2)
		sitetest.Must(w.Log.Topics().Import(t.Context(), ordersStream(1), topic.Imported{}))(t)
		resume()
		x.Want(<-inFlight, topic.ErrImporting)
		w.Stop()
		w = x.start()
		x.Want(w.appendPair("k=v", o), topic.ErrImporting)
		w.finishCopy()
		x.Must(w.appendPair("k=v", o))
		w.wantLatest(1)
	})
}

func TestStrandedImportIsLeftToTheImporter(t *testing.T) {
	for others := range 2 {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, ctx := x.start(), t.Context()
			w.createCopy(1)
			x.PutsFail.Store(true)
			sitetest.Must(w.Log.Topics().Import(ctx, orders0Stream, offsetsIn(0, 1<<33, 1, 5)))(t)
			if time.Sleep(time.Second); others > 0 {
				sitetest.Must(w.Log.Append(ctx, "other", []segment.Row{{}}, localtier.AckLocal))(t)
			}
			w.Kill()
			x.PutsFail.Store(false)
			x.start().Stop()
			x.NextDir = w.Dir
			w = x.start()
			w.finishCopy()
			time.Sleep(time.Minute)
			kept := sitetest.Must(localtier.ListQuarantine(ctx, filepath.Join(w.Dir, node.WriterDir)))(t)
			if len(kept) != others {
				t.Fatalf("with %d other rows: %+v", others, kept)
			}
			for _, q := range kept {
				o := localtier.SalvageOptions{
					Catalog: x.Cat, Classes: x.Classes, Shards: 1, Send: w.Log.AppendWith,
					Flush: func(ctx context.Context, _ segment.Shard) error { return w.Log.Flush(ctx) },
				}
				if got := sitetest.Must(localtier.SalvageWith(ctx, q, o))(t); got.Rows != 1 || q.Rows != 1 {
					t.Errorf("salvaged %d of %d rows", got.Rows, q.Rows)
				}
			}
			w.wantLatest(0)
		})
	}
}

// Counted twice, the rows would seem to cover every offset from 0 on.
func TestEarliestOffsetOfAPartitionListedTwice(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		x.Must(w.copyTo(1, startingAt(5, w.createCopy(1))))
		x.Must(w.copyTo(1, offsetsIn(5, 10, 7)))
		w.Stop()
		w = x.start()
		w.wantLatest(10)
		lookup := OffsetLookup{Partition: Partition{Topic: "orders"}, Timestamp: Earliest}
		w.ListOffsets(t.Context(), []*OffsetLookup{new(lookup), new(lookup)})
		w.wantEarliest(1, 5)
	})
}

// An auditor records a trim whose own entry failed. Without the end, the import would stop.
func TestImportKeepsItsEndIfATrimIsNotJournaled(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, cat := t.Context(), x.Cat
		x.failJournal(func() bool {
			s, err := cat.Stream(ctx, orders0Stream)
			return err == nil && s.Last.Less(s.LiveFrom)
		})
		w := x.start()
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
		x.Want(sitetest.ErrOf(w.DeleteRecords(ctx, orders0, 5)), catalog.ErrUnavailable)
		w.Kill()
		s := sitetest.Must(cat.Stream(ctx, orders0Stream))(t)
		trim := &segment.TrimRecord{Epoch: 1, N: 1, Streams: []segment.StreamTrim{{Name: s.Name, LiveFrom: s.LiveFrom}}}
		sitetest.Must(x.Reads.PutOnce(ctx, segment.TrimKey(trim.Chain(), 1), sitetest.Must(segment.EncodeTrim(trim))(t), nil))(t)
		x.Rebuild(false)
		x.Must(x.start().copyTo(1, offsetsIn(5, 6, 5)))
	})
}

func TestFirstProducerJournalsTheEndOfAnImport(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var failing atomic.Bool
		x.failJournal(failing.Load)
		w := x.start()
		w.createCopy(1)
		failing.Store(true)
		x.Want(setConfig(t, w.Session, importwire.Config, "finished source"), catalog.ErrUnavailable)
		failing.Store(false)
		w.produce(1)
		w.Kill()
		x.Rebuild(false)
		if got := sitetest.Must(x.start().Definition(t.Context(), "orders"))(t).Import; got.Phase != importwire.Finished {
			t.Errorf("the topic has accepted a producer, and its import is %q after a rebuild", got)
		}
	})
}
