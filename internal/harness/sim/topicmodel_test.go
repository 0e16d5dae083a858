package sim

import (
	"slices"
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

// After a rollback, a retried record can return to its position, behind a different record.
func TestReplayedEntryKeepsTheOrderOfTheLog(t *testing.T) {
	k := &checker{topics: newTopicModel()}
	for _, row := range []pastRow{{past: past{sum: 1}, seq: 1}, {past: past{sum: 2}, seq: 2}, {past: past{sum: 3}, seq: 1}, {past: past{sum: 2}, seq: 2}} {
		k.entered(segment.Chain{Epoch: 1}, slotRow{pastRow: row}, &record{stream: "p"})
	}
	var sums []uint64
	for _, e := range k.topics.entries["p"] {
		sums = append(sums, e.sum)
	}
	if want := []uint64{1, 3, 2}; !slices.Equal(sums, want) {
		t.Errorf("the entries have the sums %v, want %v", sums, want)
	}
}
