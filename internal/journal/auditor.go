package journal

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/verbs"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// AuditorCatalog returns the journal's catalog, wrapped so that slots are recorded before
// they are reported as due for deletion.
func (j *Journal) AuditorCatalog() catalog.Catalog { return &recording{verbs.Forward(j.cat), j} }

type recording struct {
	*verbs.Forwarder
	j *Journal
}

func (c *recording) DueSlots(ctx context.Context, chain segment.Chain, limit int) (catalog.TrimPlan, error) {
	plan, err := c.j.cat.DueSlots(ctx, chain, limit)
	if err != nil || !plan.Due {
		return plan, err
	}
	// A full bucket must still be able to delete. The next checkpoint covers these rows.
	if err := c.j.recordSlots(ctx, plan.Slots); err != nil && !errors.Is(err, objstore.ErrNoSpace) {
		return catalog.TrimPlan{}, err
	}
	return plan, nil
}
