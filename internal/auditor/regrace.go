package auditor

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// applyShorterGrace brings forward the trim-checks and reap-checks that were scheduled under
// a longer read grace, such as the default before the first --auditor-read-grace. They still
// wait one full grace from now. It lists markers only at startup and after the grace changes.
func (a *Auditor) applyShorterGrace(ctx context.Context) error {
	grace, err := a.readGrace(ctx)
	if err != nil || a.appliedGrace.Load() == int64(grace) {
		return err
	}
	now, err := a.Catalog.Now(ctx)
	if err != nil {
		return err
	}
	latest := now.Add(grace + a.cfg.Lease) // leaves out markers armed during the listing
	var late []catalog.Marker
	for _, d := range []catalog.Duty{catalog.DutyTrimCheck, catalog.DutyReapCheck} {
		if err := a.markersOf(ctx, d, func(m catalog.Marker) {
			if m.LastError == "" && m.Due.After(latest) {
				late = append(late, m)
			}
		}); err != nil {
			return err
		}
	}
	if err := forEach(ctx, a.cfg.Concurrency, late, func(m catalog.Marker) error { return a.leave(ctx, m, grace) }); err != nil {
		return err
	}
	a.appliedGrace.Store(int64(grace))
	return nil
}
