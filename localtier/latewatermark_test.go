package localtier

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
)

// The catalog accepts a watermark that the next owner has already committed, and returns that owner's chain row.
func TestLateWatermarkDoesNotCountTheNextOwnersRows(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.keepRows(1)
	var b *Writer
	a := w.open("a", func(o *Options) {
		o.Config.WAL.SegmentAge = time.Hour
		o.Cut = func(s Step) error {
			if s == StepPlanned && b == nil {
				b = w.open("b", steal)
				mustRetain(t, b)
				w.mustAppend(b, "s", AckShared, "takes seq 5")
			}
			return nil
		}
	})
	w.slots(a, 4)
	appendsOnce(t, a, 4, 5, AckLocal) // the takeover discards it
	if _, err := a.Retain(t.Context()); !errors.Is(err, catalog.ErrConflict) {
		t.Errorf("retention by the replaced owner: %v", err)
	}
	if got, err := appendAs(t.Context(), a, "p4", 1, "s", "x", AckShared); err == nil {
		t.Errorf("the replaced owner acknowledged a row that is not in the bucket: %+v", got)
	}
	_ = a.Close(t.Context()) // it lost the chain
	w.mustClose(b)
}
