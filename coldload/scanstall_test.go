package coldload_test

import (
	"context"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/segment"
)

// stalled runs a function once, before it lists slots.
type stalled struct {
	catalog.Catalog
	meanwhile func()
}

func (s *stalled) Slots(ctx context.Context, c segment.Chain, from segment.ID, limit int) ([]catalog.SlotRow, error) {
	if run := s.meanwhile; run != nil {
		s.meanwhile = nil
		run()
	}
	return s.Catalog.Slots(ctx, c, from, limit)
}

// The catalog merges the rows of deleted slots. A scan that has their footers cached must not
// take the difference for corruption.
func TestScanStalledWhileSlotsAreDeleted(t *testing.T) {
	t.Parallel()
	x := tiertest.New(t, nil)
	for range 12 {
		x.Slot(tiertest.Write{Stream: "a", Rows: 3, Size: 30})
	}
	cat := &stalled{Catalog: x.Catalog}
	r, err := coldload.New(cat, x.Classes, coldload.Config{}) // its clock does not jump, so its footers stay
	if err != nil {
		t.Fatal(err)
	}
	for _, meanwhile := range []func(){nil, func() { x.Settle(1 << 20); x.TrimSlots() }} {
		cat.meanwhile = meanwhile
		got, err := scanAll(t.Context(), r, x, 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		sameScan(t, got, chainRows(x, 0, nil))
	}
}
