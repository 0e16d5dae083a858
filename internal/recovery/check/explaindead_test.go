package check

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/segment"
)

func TestExplainGivesSlotDeletionTime(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	for id, want := range map[segment.ID]string{1: "12:10:00Z", 2: "20m", 3: "30m"} {
		f := RowFacts{
			Now: now, readGrace: 10 * time.Minute, SlotKey: "slot", Slot: &SlotFact{ID: id},
			Chain:   &ChainFact{Trimmed: 1, Condemned: 2, Rewritten: 3, CondemnedAt: now},
			Remains: []Remains{{Key: "slot", Deadline: now}},
		}
		var e Explanation
		f.remainsNext(&e)
		if got := e.Text(); !strings.Contains(got, want) || strings.Contains(got, "rewrite") {
			t.Errorf("slot %d: got %q, want %q and no rewrite", id, got, want)
		}
	}
}
