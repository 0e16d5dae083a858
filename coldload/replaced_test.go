package coldload_test

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// replaceFirstSlot stores another valid segment under the first slot's key, as a replaced
// writer's delayed upload does once the bucket has lost the slot.
func (b *bucket) replaceFirstSlot(t *testing.T) {
	t.Helper()
	other := tiertest.New(t, nil)
	key := other.Slot(tiertest.Write{Stream: "a", Rows: 2, Size: 7})
	if !b.mem.Tamper(key, func([]byte) []byte { return other.Mem.Dump()[key] }) {
		t.Fatalf("%s does not exist", key)
	}
}

func TestScanOfAReplacedSlot(t *testing.T) {
	x, _, first, second := setOfTwo(t)
	first.replaceFirstSlot(t)
	r := reader(t, x, coldload.Config{})
	second.away.Store(true)
	if _, err := scanAll(t.Context(), r, x, 0, nil); !errors.Is(err, objstore.ErrUnavailable) {
		t.Errorf("with an unreachable replica: %v", err)
	}

	second.away.Store(false)
	got, err := scanAll(t.Context(), r, x, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	sameScan(t, got, chainRows(x, 0, nil))

	second.replaceFirstSlot(t)
	if _, err := scanAll(t.Context(), reader(t, x, coldload.Config{}), x, 0, nil); !errors.Is(err, coldload.ErrCorrupt) {
		t.Errorf("with no valid copy: %v", err)
	}
}

func TestRefOfAReplacedSlot(t *testing.T) {
	x, _, first, second := setOfTwo(t)
	first.replaceFirstSlot(t)
	plan, err := x.Catalog.Plan(t.Context(), catalog.PlanRequest{Stream: "a"})
	if err != nil {
		t.Fatal(err)
	}
	ref := &plan.Refs[0]
	slotread.PickRows(t.Context(), x.Classes, []slotread.Pick{{Ref: ref, From: ref.First, Found: func(row segment.Row, _ int64) {
		t.Errorf("picked %q from another segment", row.Payload)
	}}})

	var sum uint64
	add := func(row segment.Row) bool {
		sum += segment.RowSum(row)
		return true
	}
	if err := slotread.EachRow(t.Context(), x.Classes, ref, ref.First, ref.Last, add); err != nil || sum != ref.RowSum {
		t.Errorf("row sum %x, want %x: %v", sum, ref.RowSum, err)
	}
	second.replaceFirstSlot(t)
	if err := slotread.EachRow(t.Context(), x.Classes, ref, ref.First, ref.Last, add); !segment.IsStructural(err) {
		t.Errorf("with no valid copy: %v", err)
	}
}
