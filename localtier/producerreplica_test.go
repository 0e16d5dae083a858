package localtier

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/storage/producerwindow"
	"github.com/strandline/strandline/internal/storage/slotread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/faultstore"
	"github.com/strandline/strandline/segment"
)

func TestProducersOfASlotLostBetweenTwoReads(t *testing.T) {
	w := newWorld(t, 1)
	wr := w.open("a")
	_, err := appendAs(t.Context(), wr, "p", 0, "s", "x", AckShared)
	noError(t, err)
	abandon(t, wr)
	row, err := w.cat.Chain(t.Context(), segment.Chain{Epoch: 1})
	noError(t, err)
	reads := 0
	primary, err := objstore.New(faultstore.Wrap(w.mem, func(faultstore.Call) (f faultstore.Fault) {
		if reads++; reads > 1 { // after the footer
			f = faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrNotFound}
		}
		return f
	}), objstore.Config{Attempts: 1})
	noError(t, err)
	b := w.bucket()
	b.Set = objstore.Set{primary, b.Set.First()}
	if table, err := slotread.Producers(t.Context(), b, row); err != nil || table.Len() != 1 {
		t.Errorf("%d producers, want the one in the replica: %v", table.Len(), err)
	}
}

func TestProducersOfASlotInAnUnreachableReplica(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	wr := w.open("a")
	for _, producer := range []string{"p", "q"} {
		_, err := appendAs(ctx, wr, producer, 0, "s", "x", AckShared)
		noError(t, err)
	}
	abandon(t, wr)
	row, err := w.cat.Chain(ctx, segment.Chain{Epoch: 1})
	noError(t, err)
	b := w.bucket()
	table, err := slotread.Producers(ctx, b, row)
	noError(t, err)
	failing := func(cause error) *objstore.Store {
		store, err := objstore.New(faultstore.Wrap(w.mem, func(faultstore.Call) faultstore.Fault {
			return faultstore.Fault{Kind: faultstore.NotApplied, Err: cause}
		}), objstore.Config{Attempts: 1})
		noError(t, err)
		return store
	}
	wantError := func(what string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}

	b.Set = objstore.Set{failing(objstore.ErrNotFound), failing(objstore.ErrNotFound)}
	_, err = slotread.Producers(ctx, b, row)
	wantError("lost from every bucket", err, nil)

	b.Set[1] = failing(objstore.ErrUnavailable)
	_, err = slotread.Producers(ctx, b, row)
	wantError("read the table", err, objstore.ErrUnavailable)
	limits := producerwindow.Limits{Recent: 1}.WithDefaults()
	_, err = slotread.Window(ctx, b, slotread.WindowRequest{Limits: limits, Row: row, Recent: producerwindow.RecentOf(table), End: row.NextSeq})
	wantError("read the window", err, objstore.ErrUnavailable)

	row.Condemned = row.AbsorbedEnd
	_, err = slotread.Producers(ctx, b, row)
	wantError("take over during a deletion", err, nil)
	wantError("save before a deletion", slotread.SaveProducers(ctx, b, row, slotread.WindowPolicy{Limits: limits}), objstore.ErrUnavailable)
}

// The first bucket lost the slots, and another writer's delayed uploads took their keys.
func TestProducersOfReplacedSlots(t *testing.T) {
	ctx := t.Context()
	publish := func(producers ...string) *world {
		w := newWorld(t, 1)
		wr := w.open("a")
		for _, producer := range producers {
			_, err := appendAs(ctx, wr, producer, 0, "s", "x", AckShared)
			noError(t, err)
		}
		abandon(t, wr)
		return w
	}
	w, other := publish("p", "q"), publish("y", "z")
	row, err := w.cat.Chain(ctx, segment.Chain{Epoch: 1})
	noError(t, err)
	b := w.bucket()
	b.Set = objstore.Set{other.bucket().Set.First(), b.Set.First()}
	table, err := slotread.Producers(ctx, b, row)
	noError(t, err)
	if _, ok := table.Get("p"); !ok || table.Len() != 2 {
		t.Errorf("producers %v, want p and q", table.List())
	}

	recent := segment.NewProducers([]segment.Producer{{ID: "r", First: row.NextSeq, Last: row.NextSeq}})
	window, err := slotread.Window(ctx, b, slotread.WindowRequest{
		Limits: producerwindow.Limits{Recent: 1}.WithDefaults(), Row: row, Recent: producerwindow.RecentOf(recent), End: row.NextSeq + 1,
	})
	noError(t, err)
	if _, ok := window.Table.Get("p"); !ok {
		t.Error("the window lacks p")
	}
}
