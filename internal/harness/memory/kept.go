package memory

import (
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// isKept reports whether a slot has a trim-check of its own; see package lostrows.
func (t *tx) isKept(key string) bool {
	_, ok := t.marker.get(markerKey{catalog.DutyTrimCheck, key})
	return ok
}

func (t *tx) keptSlots(c segment.Chain) (kept []segment.ID) {
	prefix := segment.SlotPrefix(c)
	for k := range t.marker.from(markerKey{catalog.DutyTrimCheck, prefix}) {
		if !strings.HasPrefix(k.id, prefix) {
			break
		}
		if slot, ok := lostrows.KeptBy(k.duty, k.id); ok {
			kept = append(kept, slot.ID)
		}
	}
	return kept
}
