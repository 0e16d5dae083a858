package auditor

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
)

// checkingHeads registers a slot only if the catalog has not fallen behind its chain's head. A writer that was
// frozen can upload to the key of a deleted slot. A catalog that has lost that slot would take the upload for it.
type checkingHeads struct {
	catalog.Catalog
	classes objstore.Classes
}

// AbsorbSlot is called after the slot was read, and a head is written before any slot that it covers is deleted.
func (c checkingHeads) AbsorbSlot(ctx context.Context, a catalog.Absorb) (catalog.Absorbed, error) {
	set, err := c.classes.Set(string(a.Class))
	if err != nil {
		return catalog.Absorbed{}, err
	}
	if _, err := witness.CheckHead(ctx, c.Catalog, set.First(), a.Slot.Chain); err != nil {
		return catalog.Absorbed{}, err
	}
	return c.Catalog.AbsorbSlot(ctx, a)
}
