package localtier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// smallWindow configures a static writer whose recent table has four entries.
func smallWindow(l producerwindow.Limits) func(*Options) {
	l.Recent = 4
	return func(o *Options) { o.Auto, o.Steal, o.Config.ProducerWindow = false, true, l }
}

func firstBatchOf(producer int) topic.Batch {
	b := sequenced(0, 0, "x")
	b.Producer.ID = int64(producer)
	return b
}

// appendsOnce sends or repeats the only append of each producer in a range. Producer n must have seq n+1 of epoch 1.
func appendsOnce(t *testing.T, w *Writer, from, to int, ack Ack) {
	t.Helper()
	for n := from; n < to; n++ {
		got, err := appendAs(t.Context(), w, fmt.Sprint("p", n), 1, "s", "x", ack)
		if err != nil || got.Epoch != 1 || got.First != segment.Seq(n+1) {
			t.Fatalf("producer %d: %+v, %v", n, got, err)
		}
	}
}

func checkpointOf(t *testing.T, w *fleetWriter) producerwindow.Position {
	t.Helper()
	s := w.shard(0)
	at, _, err := producerwindow.ReadPosition(t.Context(), s.bucket.Set.First(), s.chain)
	noError(t, err)
	return at
}

func TestWindowSurvivesRestartsAndTakeovers(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		for round, dir := range []string{"a", "a", "b", "b", "c"} {
			w := f.start(dir, smallWindow(producerwindow.Limits{}))
			// The rounds before a restart leave their rows unpublished.
			appendsOnce(f.T, w.Writer, 0, 10*(round+1), []Ack{AckLocal, AckShared}[round%2])
			if _, err := appendAs(f.Context(), w.Writer, "p0", 1, "s", "other", AckLocal); !errors.Is(err, ErrSequence) {
				f.Errorf("round %d: other rows under a used sequence: %v", round, err)
			}
			if st := w.Status()[0]; st.ProducerWindow != producerwindow.DefaultTime || st.ProducerWarning != "" {
				f.Errorf("round %d: a window of %v: %s", round, st.ProducerWindow, st.ProducerWarning)
			}
			w.kill()
		}
	})
}

func TestWindowSurvivesDeletedSlotsAndReshards(t *testing.T) {
	t.Parallel()
	for _, keep := range []segment.ID{0, 2} {
		w := newWorld(t, 1)
		w.window.Recent = 4
		small := smallWindow(producerwindow.Limits{Time: 24 * time.Hour}) // so that only the auditor saves
		wr := w.open("a", small)
		appendsOnce(t, wr, 0, 12, AckShared)
		abandon(t, wr)
		w.deleteSlots(segment.Chain{Epoch: 1}, keep)
		wr = w.open("b", small)
		appendsOnce(t, wr, 0, 20, AckShared)
		for _, shards := range []uint32{2, 1} {
			w.mustClose(wr)
			w.reshard(shards)
			wr = w.open("c", small)
			for n := range 6 {
				_, err := appendAs(t.Context(), wr, fmt.Sprint(shards, "-", n), 1, "s", "x", AckShared)
				noError(t, err)
			}
			appendsOnce(t, wr, 0, 20, AckShared)
		}
		w.mustClose(wr)
	}
}

// The unpublished producers of directory "b" fill its recent table, and are quarantined when it returns.
func TestEarlierEpochsProducersSurviveAQuarantine(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	small := smallWindow(producerwindow.Limits{})
	unpublished := func(o *Options) { o.Config.WAL.SegmentAge = time.Hour }
	wr := w.open("a", small)
	appendsOnce(t, wr, 0, 2, AckShared)
	w.mustClose(wr)
	w.reshard(1)

	wr = w.open("b", small, unpublished)
	for n := range 4 {
		_, err := appendAs(t.Context(), wr, fmt.Sprint("new", n), 1, "s", "x", AckLocal)
		noError(t, err)
	}
	abandon(t, wr)
	w.mustClose(w.open("c", small))

	wr = w.open("b", small)
	defer w.mustClose(wr)
	if len(w.quarantined("b")) != 1 {
		t.Fatal("the directory was not quarantined")
	}
	appendsOnce(t, wr, 0, 2, AckShared)
}

func TestCheckpointWaitsForItsRows(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a", smallWindow(producerwindow.Limits{}), func(o *Options) { o.Config.WAL.SegmentAge = time.Hour })
		covers := func(when string, want segment.Seq) {
			time.Sleep(20 * time.Second)
			if at := checkpointOf(f.T, w); at.Next != want {
				f.Fatalf("%s: the checkpoint is at %+v, want seq %d", when, at, want)
			}
		}
		appendsOnce(f.T, w.Writer, 0, 20, AckLocal)
		covers("before the upload", 0)
		noError(f.T, w.Flush(f.Context()))
		covers("after the upload", 21)
	})
}

func TestLostSlotShortensTheWindowAndRefusesNobody(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a", smallWindow(producerwindow.Limits{}))
		appendsOnce(f.T, w.Writer, 0, 10, AckShared)
		time.Sleep(5 * time.Second)
		_, err := appendAs(f.Context(), w.Writer, "p0", 2, "s", "x", AckShared)
		noError(f.T, err)
		appendsOnce(f.T, w.Writer, 11, 20, AckLocal)
		noError(f.T, w.Flush(f.Context()))
		row := w.Status()[0].Row
		appendsOnce(f.T, w.Writer, 20, 21, AckShared)
		w.kill()
		_, err = f.mem.Delete(f.Context(), []string{segment.SlotKey(row.Chain, row.AbsorbedEnd-1)})
		noError(f.T, err)

		w = f.start("b", smallWindow(producerwindow.Limits{}))
		_, err = appendAs(f.Context(), w.Writer, "p0", 3, "s", "x", AckShared) // the checkpoint has sequence 1
		if st := w.Status()[0]; err != nil || st.ProducerWarning == "" {
			f.Errorf("a window of %v, and the next append: %v", st.ProducerWindow, err)
		}
	})
}

func TestOnlyUnknownProducersWaitForTheWindow(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a", smallWindow(producerwindow.Limits{}))
		appendsOnce(f.T, w.Writer, 0, 10, AckShared)
		w.kill()
		faults := &unreadableKey{Driver: f.mem, key: producerwindow.Key(segment.Chain{Epoch: 1})}
		w = f.start("b", smallWindow(producerwindow.Limits{}), func(o *Options) {
			o.Classes = objstore.Classes{string(segment.ClassStandard): {newStore(f.T, faults)}}
		})
		appendsOnce(f.T, w.Writer, 9, 10, AckShared)
		noError(f.T, w.put(AckShared))
		for _, ack := range []Ack{AckShared, AckLocal} {
			ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
			got, err := appendAs(ctx, w.Writer, "p0", 1, "s", "x", ack)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) {
				f.Errorf("a retry with ack=%s that cannot be checked: %+v, %v", ack, got, err)
			}
		}
		if w.Status()[0].ProducerWarning == "" {
			f.Error("the status does not report the unreadable window")
		}
		faults.repaired.Store(true)
		appendsOnce(f.T, w.Writer, 0, 10, AckShared)
	})
}

func TestKafkaBatchIsNeverStoredUnchecked(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		w := f.start("a", smallWindow(producerwindow.Limits{}))
		for n := range 10 {
			producesAt(f.T, w.Writer, firstBatchOf(n), int64(n))
		}
		w.kill()
		faults := &unreadableKey{Driver: f.mem, key: producerwindow.Key(segment.Chain{Epoch: 1})}
		w = f.start("b", smallWindow(producerwindow.Limits{}), func(o *Options) {
			o.Classes = objstore.Classes{string(segment.ClassStandard): {newStore(f.T, faults)}}
		})
		time.AfterFunc(10*time.Second, func() { faults.repaired.Store(true) })
		retry := firstBatchOf(0)
		retry.AckAll = false // the level that is closest to ack=local
		producesAt(f.T, w.Writer, retry, 0)
	})
}

// unreadableKey denies the reads of one key until it is repaired.
type unreadableKey struct {
	objstore.Driver
	key      string
	repaired atomic.Bool
}

func (d *unreadableKey) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if key == d.key && !d.repaired.Load() {
		return nil, objstore.Info{}, &objstore.Error{Op: "get", Key: key, Kind: objstore.ErrDenied}
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func TestFullWindowDelaysNewKafkaProducersUntilOthersExpire(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		head := txn.Head{Next: 32, Open: []txn.Running{{Number: 16}}}
		_, err := f.cat.UpdateState(f.Context(), head.Put())
		noError(f.T, err)
		inTransaction := firstBatchOf(0)
		inTransaction.Transaction = 16
		small := smallWindow(producerwindow.Limits{Kafka: 6})

		w := f.start("a", small)
		producesAt(f.T, w.Writer, inTransaction, 0)
		for n := 1; n < 10; n++ {
			producesAt(f.T, w.Writer, firstBatchOf(n), int64(n))
		}
		w.kill()
		w = f.start("b", small)
		time.Sleep(producerwindow.DefaultTime)
		refusesBatch(f.T, w.Writer, firstBatchOf(10), topic.ErrProducerLimit)
		producesAt(f.T, w.Writer, firstBatchOf(1), 1)
		appendsOnce(f.T, w.Writer, 10, 11, AckShared)

		time.Sleep(70 * time.Second)
		producesAt(f.T, w.Writer, firstBatchOf(10), 10)
		producesAt(f.T, w.Writer, inTransaction, 0)
	})
}

func TestFullWindowDelaysNewNativeProducersAndForgetsNone(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		small := smallWindow(producerwindow.Limits{Native: 8})
		w := f.start("a", small)
		appendsOnce(f.T, w.Writer, 0, 12, AckShared)
		wantFull := func(when string) {
			_, err := appendAs(f.Context(), w.Writer, "p12", 1, "s", "x", AckShared)
			if st := w.Status()[0]; !errors.Is(err, ErrBackpressure) || st.ProducerWindow != producerwindow.DefaultTime || st.ProducerWarning == "" {
				f.Fatalf("%s: a new producer got %v, with a window of %v: %q", when, err, st.ProducerWindow, st.ProducerWarning)
			}
			appendsOnce(f.T, w.Writer, 0, 12, AckShared)
		}
		wantFull("at the limit")
		w.kill()
		w = f.start("b", small)
		time.Sleep(producerwindow.DefaultTime)
		wantFull("five minutes after a takeover")

		time.Sleep(70 * time.Second)
		appendsOnce(f.T, w.Writer, 12, 13, AckShared)
		if st := w.Status()[0]; st.ProducerWarning != "" {
			f.Errorf("the warning stays: %s", st.ProducerWarning)
		}
	})
}
