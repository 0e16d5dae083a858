package witness_test

import (
	"math/bits"
	"testing"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

func TestSearchEndTakesFewRequests(t *testing.T) {
	const from = 7
	for slots := range segment.ID(1500) {
		requests := 0
		end, err := witness.SearchEnd(from, func(id segment.ID) (*segment.Footer, bool, error) {
			requests++
			return &segment.Footer{Slot: &segment.Slot{ID: id}}, id < from+slots, nil
		})
		if err != nil || end.Next != from+slots || slots > 0 && end.Last.Slot.ID != end.Next-1 {
			t.Fatalf("%d slots: got %+v and %v", slots, end, err)
		}
		if limit := min(int(slots)+1, 3*bits.Len64(uint64(slots))+1); slots < 2 && requests != limit || requests > limit+2 {
			t.Errorf("%d slots took %d requests", slots, requests)
		}
	}
}
