package catalogtest

import (
	"testing"

	"github.com/strandline/strandline/catalog"
)

// RunSerial runs the cases that only the catalogs built on internal/catalog/serial pass.
//
// BUG: PostgreSQL counts a marker that is given twice to ResolveSettled twice. Once it is fixed,
// that case belongs in Run.
func RunSerial(t *testing.T, open Open) {
	t.Run("ResolveSettledRepeatedMarker", func(t *testing.T) { testResolveSettledRepeatedMarker(t, open) })
}

func testResolveSettledRepeatedMarker(t *testing.T, open Open) {
	w := NewWorld(t, open)
	w.Absorb("a:1")
	oneSlot := w.Row().TransitBytes
	w.Absorb("b:1")
	w.Settle("a")
	settled := w.SettleMarkers()[0]
	resolved, err := w.C.ResolveSettled(w.Ctx, w.Chain, []catalog.MarkerRef{settled, settled})
	w.OK(err)
	Equal(t, "transit bytes", w.Row().TransitBytes, oneSlot)
	Equal(t, "resolved", resolved, 1)
}
