package check_test

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

func TestCleanedRowsAreNoDamage(t *testing.T) {
	for _, chunkBytes := range []int64{0, 1 << 20} {
		x := tier(t)
		settled(x)
		x.Clean(tiertest.Cleaning{Streams: []string{"a"}, ChunkBytes: chunkBytes, Dead: func(r *segment.Row) bool { return r.Seq != 2 }})
		if r := deep(t, x); r.DamageTotal+r.RottenTotal > 0 {
			t.Fatalf("%+v", r)
		}
		var key string
		for seq, want := range map[segment.Seq]check.Situation{1: check.IsReplaced, 2: check.IsLive, 3: check.IsReplaced} {
			e, err := (&check.Explainer{Catalog: x.Catalog, Classes: x.Classes}).Row(t.Context(), at(seq))
			if err != nil || e.Situation != want || want.Bad() {
				t.Fatalf("row %d: %+v, %v", seq, e, err)
			}
			key = e.Row.Ref.Key
		}
		notLost(t, x, key, check.ErrNotLost)
		turn(t, x.Mem, key, func([]byte) int { return 4 })
		if r := deep(t, x); r.DamageTotal != 1 {
			t.Fatalf("a corrupt gap: %+v", r)
		}
	}
}
