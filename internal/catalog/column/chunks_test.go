package column

import (
	"math"
	"testing"

	"github.com/strandline/strandline/catalog"
)

func TestTheChunksColumnNeverOverstatesASize(t *testing.T) {
	for sent, want := range map[int64]int64{0: 0, 1: 1, math.MaxInt32: math.MaxInt32, 1 << 31: 1 << 31, 1<<40 + 9: 1 << 40} {
		stored := Chunks(&catalog.Ref{Chunks: math.MaxUint32, SentBytes: sent})
		if got := sentBytesIn(stored); got != want || uint32(stored) != math.MaxUint32 {
			t.Errorf("%d bytes read back as %d, in %d chunks", sent, got, uint32(stored))
		}
	}
}
