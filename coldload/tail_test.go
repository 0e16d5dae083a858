package coldload_test

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/segment"
)

func TestTailWithSmallPlansAndRetention(t *testing.T) {
	x := tiertest.New(t, nil)
	for range 6 {
		interleaved(x, 2, 1, 12)
	}
	r := reader(t, x, coldload.Config{PlanRefs: 2})
	live := x.Rows["s0"]
	expire := func() {
		watermark := x.GiveUp(3)
		live = live[slices.IndexFunc(live, func(row segment.Row) bool { return row.Seq > watermark }):]
	}
	for _, change := range []func(){func() {}, func() { x.Settle(1) }, expire} {
		change()
		for _, n := range []int{1, 4, 20, 1000} {
			want := live[max(len(live)-n, 0):]
			start, rows, err := r.TailStart(t.Context(), "s0", segment.Pos{}, coldload.Bounds{}, n)
			if err != nil || start != at(want[0].Seq) || rows != len(want) {
				t.Errorf("last %d: %d rows from %s, %v; want %d from %d", n, rows, start, err, len(want), want[0].Seq)
			}
		}
	}
}
