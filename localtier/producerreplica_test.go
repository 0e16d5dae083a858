package localtier

import (
	"testing"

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
