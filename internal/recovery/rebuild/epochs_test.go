package rebuild

import (
	"math"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func TestEachRestoreOpensAnotherEpoch(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 5, 0, 0, 0, 5e8, time.UTC)
	first := epochAfterRestore(1, now, segment.UUID{})
	for name, last := range map[string]segment.Epoch{"the same snapshot": 1, "a snapshot of the result": first, "the same after a reshard": first + 1} {
		then := now.Add(UntilEpochIsPast(first, now))
		second := epochAfterRestore(last, then, segment.UUID{})
		if second <= first || second < last+2 || epochAfterRestore(1, then.Add(UntilEpochIsPast(second, then)), segment.UUID{}) <= second {
			t.Errorf("%s: epoch %d follows %d", name, second, first)
		}
	}
	for _, year := range []int{1970, 2026, 2200} {
		wrong := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
		a, b := epochAfterRestore(first, wrong, segment.UUID{0, 0, 1}), epochAfterRestore(first, wrong, segment.UUID{0xff, 0xff, 0xff, 0xff})
		if a == b || min(a, b) < max(first+2, catalog.MinRestoredEpoch) || max(a, b) > math.MaxInt32 || UntilEpochIsPast(a, wrong) > 0 {
			t.Errorf("with a clock in %d, epochs %d and %d follow %d", year, a, b, first)
		}
	}
}
