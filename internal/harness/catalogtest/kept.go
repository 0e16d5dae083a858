package catalogtest

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// testKeptSlot checks that the cursors pass a slot with its own trim-check, and that it can still be settled.
func testKeptSlot(t *testing.T, open Open) {
	w := NewWorld(t, open)
	for _, spans := range []string{"a:1", "a:1", "b:1", "a:1", "a:1", "a:1"} {
		w.Absorb(spans)
	}
	rowOfKept := func() catalog.SlotRow {
		rows, err := w.C.Slots(w.Ctx, w.Chain, 3, 1)
		w.OK(err)
		return rows[0]
	}
	before := rowOfKept()
	w.Settle("a")
	w.OK(w.C.Arm(w.Ctx, catalog.DutyTrimCheck, segment.SlotKey(w.Chain, 3), segment.ClassStandard, 0))
	w.trimSettled()
	Equal(t, "trimmed", w.Row().Trimmed, 7)
	Equal(t, "no compaction lag", w.Row().TransitSince.IsZero(), true)
	Equal(t, "the row after a merge", rowOfKept(), before)
	plan, err := w.C.DueSlots(w.Ctx, w.Chain, 10)
	w.OK(err)
	Equal(t, "kept slots", fmt.Sprint(plan.Kept), fmt.Sprint([]segment.ID{3}))

	window, err := w.C.Window(w.Ctx, w.Chain, 1<<30)
	w.OK(err)
	Equal(t, "refs to settle", len(window.Refs), 1)
	w.Settle("b")
	_, err = w.raise(5, 5, w.Row().Term)
	w.OK(err)
	Equal(t, "the row after it has expired", rowOfKept(), before)
	resolved, err := w.C.ResolveSettled(w.Ctx, w.Chain, w.SettleMarkers())
	w.OK(err)
	Equal(t, "resolved", resolved, 1)
	Equal(t, "transit bytes", w.Row().TransitBytes, 0)
}
