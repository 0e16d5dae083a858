package sim

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// A read delivers nothing of a ref whose rows are all cleaned, and so ends at the loss that follows it.
func TestReadReachesALossAfterCleanedRows(t *testing.T) {
	at := func(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: 1, Seq: seq} }
	ref := func(first, last segment.Seq, kind catalog.RefKind) *catalog.Ref {
		r := &catalog.Ref{Kind: kind}
		r.Epoch, r.First, r.Last = 1, first, last
		return r
	}
	refs := slices.Values([]*catalog.Ref{ref(16, 20, catalog.RefSlot), ref(22, 27, catalog.RefLost), ref(30, 31, catalog.RefSlot)})
	for _, c := range []struct {
		from, nextRow segment.Seq
		want          bool
	}{{1, 30, true}, {18, 30, true}, {21, 30, true}, {1, 20, false}, {28, 30, false}} {
		if got := reachesLostRef(refs, at(c.from), at(c.nextRow)); got != c.want {
			t.Errorf("from seq %d, with the next row at seq %d: got %t", c.from, c.nextRow, got)
		}
	}
}
