package localtier

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/objstore"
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
	if table, err := slotread.Producers(t.Context(), w.cat, b, row); err != nil || table.Len() != 1 {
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
	table, err := slotread.Producers(ctx, w.cat, b, row)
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
	_, err = slotread.Producers(ctx, w.cat, b, row)
	wantError("lost from every bucket", err, nil)

	b.Set[1] = failing(objstore.ErrUnavailable)
	_, err = slotread.Producers(ctx, w.cat, b, row)
	wantError("read the table", err, objstore.ErrUnavailable)
	limits := producerwindow.Limits{Recent: 1}.WithDefaults()
	_, err = slotread.Window(ctx, w.cat, b, slotread.WindowRequest{Limits: limits, Row: row, Recent: producerwindow.RecentOf(table), End: row.NextSeq})
	wantError("read the window", err, objstore.ErrUnavailable)

	row.Condemned = row.AbsorbedEnd
	_, err = slotread.Producers(ctx, w.cat, b, row)
	wantError("take over during a deletion", err, nil)
	wantError("save before a deletion", slotread.SaveProducers(ctx, w.cat, b, row, slotread.WindowPolicy{Limits: limits}), objstore.ErrUnavailable)
}

// publishedBy returns a world with one slot for each producer.
func publishedBy(t *testing.T, producers ...string) *world {
	t.Helper()
	w := newWorld(t, 1)
	wr := w.open("a")
	for _, producer := range producers {
		_, err := appendAs(t.Context(), wr, producer, 0, "s", "x", AckShared)
		noError(t, err)
	}
	abandon(t, wr)
	return w
}

// voidSlots reports every slot as void.
type voidSlots struct{}

func (voidSlots) Slots(_ context.Context, c segment.Chain, from segment.ID, _ int) ([]catalog.SlotRow, error) {
	return []catalog.SlotRow{{Chain: c, ID: from, Void: true}}, nil
}

// The first bucket lost the slots, and another writer's delayed uploads took their keys.
func TestProducersOfReplacedSlots(t *testing.T) {
	w := publishedBy(t, "p", "q")
	faulty := func(f faultstore.Fault) *objstore.Store {
		return newStore(t, faultstore.Wrap(w.mem, func(faultstore.Call) faultstore.Fault { return f }))
	}
	valid, replaced := w.bucket().Set.First(), publishedBy(t, "y", "z").bucket().Set.First()
	corrupt := faulty(faultstore.Fault{Kind: faultstore.WrongBytes})
	down := faulty(faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrUnavailable})
	for name, c := range map[string]struct {
		cat   catalog.SlotPager
		set   objstore.Set
		found bool
		err   error
	}{
		"valid replica":              {w.cat, objstore.Set{replaced, valid}, true, nil},
		"valid last replica":         {w.cat, objstore.Set{replaced, replaced, down, valid}, true, nil},
		"corrupt first copy":         {w.cat, objstore.Set{corrupt, valid}, true, nil},
		"no valid copy":              {w.cat, objstore.Set{replaced, replaced}, false, nil},
		"unreachable replica":        {w.cat, objstore.Set{replaced, down}, false, objstore.ErrUnavailable},
		"void slots need no replica": {voidSlots{}, objstore.Set{replaced, down}, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			b, row := w.bucket(), w.chain(0)
			b.Set = c.set
			table, err := slotread.Producers(t.Context(), c.cat, b, row)
			if _, found := table.Get("p"); found != c.found || !errors.Is(err, c.err) {
				t.Errorf("table %v, error %v", table.List(), err)
			}

			recent := segment.NewProducers([]segment.Producer{{ID: "r", First: row.NextSeq, Last: row.NextSeq}})
			window, err := slotread.Window(t.Context(), c.cat, b, slotread.WindowRequest{
				Limits: producerwindow.Limits{Recent: 1}.WithDefaults(), Row: row, Recent: producerwindow.RecentOf(recent), End: row.NextSeq + 1,
			})
			if !errors.Is(err, c.err) {
				t.Fatalf("window: got %v, want %v", err, c.err)
			}
			if err != nil {
				return
			}
			if _, found := window.Table.Get("p"); found != c.found {
				t.Errorf("the window has p: %t", found)
			}
		})
	}
}

// A retry of an append that is only in the longer copy must not count as a duplicate.
func TestProducersOfALongerCopyOfASegment(t *testing.T) {
	w := publishedBy(t, "p", "q")
	row := w.chain(0)
	row.NextSeq--
	table, err := slotread.Producers(t.Context(), w.cat, w.bucket(), row)
	noError(t, err)
	if _, found := table.Get("q"); found {
		t.Error("the table has an append that was never registered")
	}
}
