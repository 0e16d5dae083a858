package localtier

import (
	"errors"
	"fmt"
	"testing"

	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/segment"
)

// deleteSlots deletes a chain's slots as the auditor does, except for the newest few.
func (w *world) deleteSlots(chain segment.Chain, keep segment.ID) {
	w.t.Helper()
	ctx := w.t.Context()
	row, err := w.cat.Chain(ctx, chain)
	noError(w.t, err)
	row.Condemned = row.AbsorbedEnd - keep
	w.recreatable[segment.ProducersKey(chain)] = true
	window := slotread.WindowPolicy{Limits: w.window.WithDefaults()}
	noError(w.t, slotread.SaveProducers(ctx, w.cat, w.bucket(), row, window))
	for id := segment.ID(1); id < row.Condemned; id++ {
		key := segment.SlotKey(chain, id)
		w.recreatable[key] = true
		_, err := w.mem.Delete(ctx, []string{key})
		noError(w.t, err)
	}
}

func TestProducersSurviveSlotDeletionWithoutAWriter(t *testing.T) {
	for _, keep := range []segment.ID{0, 1} {
		w := newWorld(t, 1)
		wr := w.open("a")
		fillProducers(t, wr, 500)
		for round := range uint64(2) {
			for i := range uint64(3) {
				_, err := appendAs(t.Context(), wr, "p", 3*round+i, "s", "x", AckShared)
				noError(t, err)
			}
			s, err := wr.served(t.Context(), 0)
			noError(t, err)
			want := producerTable(&s.carried)
			abandon(t, wr)
			w.deleteSlots(s.chain, keep)
			wr = w.open(fmt.Sprint("empty", round), steal)
			s, err = wr.served(t.Context(), 0)
			noError(t, err)
			sameTable(t, fmt.Sprint(keep, " slots left"), &s.carried, want)
		}
		w.mustClose(wr)
	}
}

func TestReplacedOwnerDoesNotRefuseASequence(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	old := w.open("a")
	defer abandon(t, old)
	_, err := appendAs(ctx, old, "p", 1, "s", "x", AckShared)
	noError(t, err)
	owner := w.open("b", steal)
	defer w.mustClose(owner)
	_, err = appendAs(ctx, owner, "p", 2, "s", "x", AckShared)
	noError(t, err)
	if _, err := appendAs(ctx, old, "p", 3, "s", "x", AckShared); !errors.Is(err, ErrNotOwner) && !errors.Is(err, ErrFenced) {
		t.Errorf("got %v, want to be sent to the new owner", err)
	}
}

func TestRetryAcrossReshards(t *testing.T) {
	w, ctx := newWorld(t, 2), t.Context()
	wr := w.open("a")
	first := map[string]Result{}
	for i := range 8 {
		name := fmt.Sprint("s", i)
		res, err := appendAs(ctx, wr, name, 7, name, "x", AckLocal)
		noError(t, err)
		first[name] = res
	}
	for _, shards := range []uint32{4, 3, 1} {
		w.mustClose(wr)
		w.reshard(shards)
		w.deleteSlots(segment.Chain{Epoch: 1}, 0)
		wr = w.open(fmt.Sprint("empty", shards))
		for name, want := range first {
			got, err := appendAs(ctx, wr, name, 7, name, "x", AckShared)
			if want.Term = got.Term; err != nil || got != want {
				t.Fatalf("%d shards: retry of %s: %+v, %v; want %+v", shards, name, got, err, want)
			}
			for _, sequence := range []uint64{6, 7, 9} {
				var refused *SequenceError
				if _, err := appendAs(ctx, wr, name, sequence, name, "y", AckLocal); !errors.As(err, &refused) || refused.Expect != 8 {
					t.Fatalf("%d shards: other rows with sequence %d: %v", shards, sequence, err)
				}
			}
		}
	}
	if got, err := appendAs(ctx, wr, "s0", 8, "s0", "y", AckLocal); err != nil || got.Epoch != 4 || got.First != 1 {
		t.Errorf("the next sequence: %+v, %v", got, err)
	}
	w.mustClose(wr)
}
