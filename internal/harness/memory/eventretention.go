package memory

import (
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// expireEvents follows each new event. It deletes what streambatch.ExpiredEventsQuery selects.
func (t *tx) expireEvents() {
	left := streambatch.OldEventsToCheck(t.lastAudit, 1)
	kept, seen := streambatch.KeptKinds(), map[string]int{}
	var expired []int64
	for seq, e := range t.audit.below(t.lastAudit - catalog.AuditKept + 1) {
		if left == 0 {
			break
		}
		left--
		seen[e.Kind]++
		if seen[e.Kind] > streambatch.IncidentsKept || !slices.Contains(kept, e.Kind) {
			expired = append(expired, seq)
		}
	}
	for _, seq := range expired {
		t.audit.del(seq)
	}
}
