package settle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

func TestInterleavedChunksOfTheRightSizeAreKept(t *testing.T) {
	effort.Long(t)
	for _, slots := range []int{3, 6, 12} {
		t.Run(fmt.Sprint(slots, " slots"), func(t *testing.T) { testKeptChunks(t, slots) })
	}
}

func testKeptChunks(t *testing.T, slots int) {
	for name, c := range map[string]struct {
		repeats bool
		trimTo  segment.Seq
		kept    int
	}{
		"distinct rows": {kept: slots},
		"trimmed":       {trimTo: 2, kept: slots - 1},
		"repeated rows": {repeats: true},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTier(t)
			for range slots {
				if c.repeats {
					x.rng = rand.New(rand.NewPCG(1, 1))
				}
				x.slot(slices.Repeat([]write{{stream: "s", rows: 1, size: 10_000, noise: true}, {stream: "s", rows: 1, size: 5000}, {stream: "other", rows: 16}}, 10)...)
			}
			sources := x.refsOf("s")
			if c.trimTo != 0 {
				x.trim("s", c.trimTo)
			}
			x.settle(x.settler(now()))
			output, _, err := readTail(t.Context(), x.store, x.keyOf("s"))
			must(t, err)
			kept := 0
			for i := range sources {
				if slices.ContainsFunc(output.Chunks, func(c segment.Chunk) bool { return c.Sum == sources[i].Sum }) {
					kept++
				}
			}
			if kept != c.kept {
				t.Errorf("%d of %d chunks of about %d bytes were kept, want %d", kept, slots, sources[0].Stored, c.kept)
			}
		})
	}
}
