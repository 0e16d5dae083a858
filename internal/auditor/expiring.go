package auditor

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Expirer applies retention rules by stream prefix.
type Expirer interface {
	// Expire trims expired rows and returns the number of trims. It calls allow before each
	// batch, and does not apply the batch if that fails.
	Expire(ctx context.Context, allow func(context.Context) error) (trims int, err error)
	// RecordArrivals saves the seal times of a chain's slots, before some of them are deleted.
	RecordArrivals(ctx context.Context, c segment.Chain) error
}

// expire applies the rules every RetentionEvery. A trim cannot be undone, so a clock step
// pauses expiry as it does deletion.
func (a *Auditor) expire(ctx context.Context) (int, error) {
	if a.Expirer == nil || a.restsFrom(&a.expired, a.cfg.RetentionEvery) {
		return 0, nil
	}
	trims, err := a.Expirer.Expire(ctx, a.guard.still)
	a.ledger.count(string(catalog.DutyReclaim), "streams trimmed", trims)
	if errors.Is(err, errHeld) {
		return trims, nil // the guard has reported it
	}
	if err != nil {
		a.lookAgain(&a.expired)
	}
	return trims, err
}

func (a *Auditor) recordArrivals(ctx context.Context, trimCheck catalog.Marker) error {
	if a.Expirer == nil {
		return nil
	}
	chain, err := catalog.ParseChainID(trimCheck.ID)
	if err != nil {
		return err
	}
	return a.Expirer.RecordArrivals(ctx, chain)
}
