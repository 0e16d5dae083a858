package localtier

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/segment"
)

// rollsBackAtSlots reverts to an empty chain when its slots are first read.
type rollsBackAtSlots struct {
	catalog.Catalog
	empty    catalog.ChainRow
	reverted bool
}

func (c *rollsBackAtSlots) Slots(context.Context, segment.Chain, segment.ID, int) ([]catalog.SlotRow, error) {
	c.reverted = true
	return nil, nil
}

func (c *rollsBackAtSlots) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	if c.reverted {
		return c.empty, nil
	}
	return c.Catalog.Chain(ctx, chain)
}

func TestNoVerdictAcrossACatalogRollback(t *testing.T) {
	w := newWorld(t, 1)
	o := w.options("a")
	o.Catalog = &rollsBackAtSlots{Catalog: w.cat, empty: w.chain(0)}
	for _, dir := range []string{"a", "b"} {
		wr := w.open(dir)
		w.mustAppend(wr, "s", AckShared, dir)
		w.mustClose(wr)
	}
	o, err := o.complete()
	if err != nil {
		t.Fatal(err)
	}
	s := newShard(o, absorb.Bucket{}, 0, newLimits(o))
	if v, err := s.quarantine.verdictOf(t.Context(), Quarantine{Dir: s.dir}); !errors.Is(err, ErrRolledBack) {
		t.Errorf("verdict %+v, error %v", v, err)
	}
}
