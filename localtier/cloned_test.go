package localtier

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/localtier/wal"
)

// Two copies of a disk give their open segment the same UUID, and may add different rows to it.
func TestLongerCopyOfAPublishedSegmentIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	a := w.open("a")
	w.slots(a, 1)
	row := w.chain(0)
	longer := wal.SealedSegment{ID: 1, UUID: row.LastUUID, Base: 1, Next: row.NextSeq + 1}
	if err := a.shard(0).publish(t.Context(), longer, false); !errors.Is(err, ErrFenced) {
		t.Errorf("got %v, want the shard to be fenced, so that its other rows are quarantined", err)
	}
	t.Log(a.Close(t.Context()))
}
