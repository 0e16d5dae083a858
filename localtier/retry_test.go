package localtier

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/segment"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func originalRows() []segment.Row {
	return []segment.Row{{Payload: []byte("ab")}, {Time: 5, Txn: []byte("t"), Payload: []byte("c")}}
}

// crashWithoutIndex restarts a writer so that it has to replay its segments.
func (w *world) crashWithoutIndex(wr *Writer, dir string) *Writer {
	w.t.Helper()
	abandon(w.t, wr)
	noError(w.t, os.Remove(filepath.Join(wr.shards[0].dir, segment.IndexFile)))
	return w.open(dir)
}

func TestOnlyATrueRetryGetsTheFirstResult(t *testing.T) {
	for _, digest := range []bool{true, false} {
		t.Run(fmt.Sprint("digest=", digest), func(t *testing.T) {
			changes := map[string]func(r []segment.Row){
				"payload":      func(r []segment.Row) { r[0].Payload = []byte("xy") },
				"row boundary": func(r []segment.Row) { r[0].Payload, r[1].Payload = []byte("a"), []byte("bc") },
				"txn boundary": func(r []segment.Row) { r[1].Txn, r[1].Payload = nil, []byte("tc") },
				"txn":          func(r []segment.Row) { r[1].Txn = []byte("u") },
				"time":         func(r []segment.Row) { r[1].Time = 6 },
				"time added":   func(r []segment.Row) { r[0].Time = 5 },
				"order":        slices.Reverse[[]segment.Row],
			}
			if digest {
				changes["time removed"] = func(r []segment.Row) { r[1].Time = 0 }
			}
			w, ctx, p := newWorld(t, 1), t.Context(), Producer{ID: "p", Sequence: 1}
			a := w.open("a")
			w.mustAppend(a, "other", AckLocal, "row")
			// Keyed writes the same bytes as a release without digests.
			stamped := originalRows()
			first, err := a.AppendWith(ctx, "s", stamped, AppendOptions{Producer: p, Keyed: !digest})
			noError(t, err)
			for step, next := range []func(){
				func() {},
				func() { a = w.crashWithoutIndex(a, "a") },
				func() { w.mustClose(a); a = w.open("a") },
				func() { w.mustClose(a); a = w.open("b") },
				func() { abandon(t, a); a = w.open("c", steal) },
			} {
				next()
				refused := func(name, stream string, rows []segment.Row) {
					var seq *SequenceError
					if _, err := a.AppendWith(ctx, stream, rows, AppendOptions{Producer: p, Ack: AckLocal}); !errors.As(err, &seq) || !seq.Others {
						t.Errorf("step %d, different %s: %v", step, name, err)
					}
				}
				for name, change := range changes {
					rows := originalRows()
					change(rows)
					refused(name, "s", rows)
				}
				refused("stream", "other", originalRows())
				refused("new stream", "new", originalRows())
				for _, rows := range [][]segment.Row{originalRows(), stamped} {
					if res, err := a.AppendWith(ctx, "s", rows, AppendOptions{Producer: p, Ack: AckLocal}); err != nil || res.First != first.First {
						t.Errorf("step %d, retry: %+v, %v", step, res, err)
					}
				}
			}
			w.mustClose(a)
			w.acked["s"] = []string{"ab", "c"}
			w.checkStored()
		})
	}
}

func TestConcurrentUseOfASequence(t *testing.T) {
	w := newWorld(t, 1)
	a := w.open("a")
	for seq := range uint64(20) {
		errs := make([]error, 8)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() { _, errs[i] = appendAs(t.Context(), a, "p", seq, "s", fmt.Sprint(i%2), AckLocal) })
		}
		wg.Wait()
		winner := slices.Index(errs, nil) % 2
		for i, err := range errs {
			if won := i%2 == winner; won && err != nil || !won && !errors.Is(err, ErrSequence) {
				t.Errorf("sequence %d, payload %d, stored %d: %v", seq, i%2, winner, err)
			}
		}
		w.acked["s"] = append(w.acked["s"], fmt.Sprint(winner))
	}
	w.mustClose(a)
	w.checkStored()
}

func TestEpochTimeSurvivesSalvage(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	a := w.open("a")
	_, err := a.AppendWith(ctx, "s", []segment.Row{{Time: 0}, {Time: NoTime}}, AppendOptions{ExactTimes: true})
	noError(t, err)
	w.mustAppend(a, "s", AckLocal, "zero means now")
	abandon(t, a)
	w.mustClose(w.open("b", steal))
	a = w.open("a")
	defer w.mustClose(a)
	w.salvage(w.quarantined("a")[0], a)
	var times []int64
	for row, err := range a.Read(ctx, "s", 1, 0) {
		noError(t, err)
		times = append(times, row.Time)
	}
	if len(times) != 3 || times[0] != 0 || times[1] <= 0 || times[2] <= 0 {
		t.Errorf("times %v, want 0 and two current ones", times)
	}
}

func TestSalvageFailsIfItsSequenceHasOtherRows(t *testing.T) {
	w := newWorld(t, 1)
	a := w.open("a")
	w.mustAppend(a, "s", AckLocal, "row")
	producer := salvage.ProducerPrefix + a.shards[0].wal.State().UUID.String()
	abandon(t, a)
	w.mustClose(w.open("b", steal))
	a = w.open("a")
	defer w.mustClose(a)
	w.mustAppendAs(a, producer, 1, "different", false)
	if _, err := w.trySalvage(w.quarantined("a")[0], a, w.salvager(a)); !errors.Is(err, ErrSequence) {
		t.Errorf("salvage returned %v", err)
	}
}

// fillProducers appends once for each of n new producers.
func fillProducers(t *testing.T, wr *Writer, n int) {
	t.Helper()
	var wg sync.WaitGroup
	for range n / 10 {
		wg.Go(func() {
			for range 10 {
				if _, err := appendAs(t.Context(), wr, uuid.NewString(), 1, "s", "x", AckLocal); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	noError(t, wr.Flush(t.Context()))
}

func producerTable(c *carried) (start segment.Start) {
	c.fill(&start)
	return start
}

func sameTable(t *testing.T, when string, c *carried, want segment.Start) {
	t.Helper()
	if got := producerTable(c); !slices.Equal(got.Producers, want.Producers) || !slices.Equal(got.Digests, want.Digests) {
		t.Errorf("%s: the table differs: %d producers and %d digests, want %d and %d",
			when, len(got.Producers), len(got.Digests), len(want.Producers), len(want.Digests))
	}
}

func TestFullProducerTableKeepsSlotsSmall(t *testing.T) {
	if testing.Short() {
		t.Skip("uses large inputs")
	}
	const slots = 300 // includes a snapshot
	w := newWorld(t, 1)
	a := w.open("a")
	fillProducers(t, a, segment.MaxProducers)
	var total int64
	for range slots {
		w.mustAppendAs(a, uuid.NewString(), 1, "x", false)
		noError(t, a.Flush(t.Context()))
		s := a.shards[0]
		info, err := w.set.First().Head(t.Context(), segment.SlotKey(s.chain, s.ChainRow().AbsorbedEnd-1))
		noError(t, err)
		total += info.Size
	}
	t.Logf("%d bytes per slot", total/slots)
	if total/slots >= 4000 {
		t.Error("want less than 4,000")
	}
	want := producerTable(&a.shards[0].carried)
	if len(want.Digests) != segment.MaxProducers {
		t.Errorf("%d digests", len(want.Digests))
	}
	abandon(t, a)
	b := w.open("b", steal)
	sameTable(t, "takeover", &b.shards[0].carried, want)
	w.mustClose(b)
}

func TestProducerTableOutlivesItsSnapshot(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	a := w.open("a")
	fillProducers(t, a, 500)
	var want segment.Start
	for round := range uint64(4) {
		for i := range uint64(3) {
			_, err := appendAs(ctx, a, "p", 3*round+i, "s", "x", AckShared)
			noError(t, err)
			if i == round-1 {
				a.shards[0].housekeep(ctx)
			}
		}
		want = producerTable(&a.shards[0].carried)
		a = w.crashWithoutIndex(a, "a")
		sameTable(t, fmt.Sprint("restart ", round), &a.shards[0].carried, want)
	}
	defer w.mustClose(a)

	before := w.chain(0)
	before.Condemned = before.AbsorbedEnd - 1
	for range 2 {
		noError(t, a.shards[0].renewSnapshot(ctx, &before))
	}
	noError(t, a.Flush(ctx))
	row := w.chain(0)
	if n := row.AbsorbedEnd - before.AbsorbedEnd; n != 1 {
		t.Errorf("%d snapshots were published, want 1", n)
	}
	row.Trimmed = before.Condemned
	var c carried
	noError(t, c.fromSlot(ctx, w.cat, w.bucket(), row))
	sameTable(t, "takeover after the old slots are deleted", &c, want)
}
