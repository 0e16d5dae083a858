package sim

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

// After a rollback, another hole can end at the position of one that the catalog has lost.
func TestHolesAtOnePositionAreToldApart(t *testing.T) {
	k := &checker{topics: newTopicModel()}
	for _, offset := range []int64{8, 11, 11} {
		hole := slotRow{pastRow: pastRow{past: past{stream: "p"}, seq: 29, hole: true}, offset: offset}
		k.entered(segment.Chain{Epoch: 1}, hole, &record{stream: "p"})
	}
	if entries := k.topics.entries["p"]; len(entries) != 2 {
		t.Errorf("the model has %d entries, want one for each offset", len(entries))
	}
}
