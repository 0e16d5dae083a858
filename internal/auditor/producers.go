package auditor

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// savingProducers saves a chain's producer table before its slots are reported as due for deletion.
type savingProducers struct {
	catalog.Catalog
	classes objstore.Classes
	limits  producerwindow.Limits
}

func (c savingProducers) DueSlots(ctx context.Context, chain segment.Chain, limit int) (catalog.TrimPlan, error) {
	plan, err := c.Catalog.DueSlots(ctx, chain, limit)
	if err != nil || !plan.Due || len(plan.Slots) == 0 {
		return plan, err
	}
	if err := c.save(ctx, plan.Chain); err != nil {
		return catalog.TrimPlan{}, fmt.Errorf("save the producer table: %w", err)
	}
	return plan, nil
}

func (c savingProducers) save(ctx context.Context, row catalog.ChainRow) error {
	epochs, err := c.Topologies(ctx)
	if err != nil {
		return err
	}
	epoch := catalog.EpochIn(epochs, row.Epoch)
	if epoch == nil {
		return catalog.NoTopology(row.Epoch)
	}
	set, err := c.classes.Set(string(epoch.Class))
	if err != nil {
		return err
	}
	window := slotread.WindowPolicy{Limits: c.limits.WithDefaults()}
	return slotread.SaveProducers(ctx, c.Catalog, absorb.Bucket{Set: set, Class: epoch.Class}, row, window)
}
