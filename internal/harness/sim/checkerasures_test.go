package sim

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

// A failover can drop an acknowledged row, and the new owner then gives its position to another one.
func TestAnotherRowAtAnErasedPositionIsNoCopy(t *testing.T) {
	chain := segment.Chain{Epoch: 2}
	erased := &record{in: chain, at: 24, sum: 81}
	for sum, want := range map[uint64]bool{81: true, 142: false} {
		stored := (&model{streams: map[string]*timeline{}}).stream("s")
		stored.add(erased.position(), chain, sum)
		if got := erased.isIn(stored); got != want {
			t.Errorf("an object with row %d there has a copy of row 81: %t", sum, got)
		}
	}
}
