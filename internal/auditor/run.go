package auditor

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// Run runs every duty on its schedule until ctx ends, and returns nil then. Each
// duty has its own loop, so that a long one holds up no other; at most
// Config.Concurrency of them work at once.
func (a *Auditor) Run(ctx context.Context) error {
	slots := make(chan struct{}, a.cfg.Concurrency)
	a.pollCatalog(ctx)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { a.keepLease(ctx); return nil })
	g.Go(func() error { a.watchOutages(ctx); return nil })
	for _, d := range a.duties {
		g.Go(func() error { a.loop(ctx, d, slots); return nil })
	}
	return g.Wait()
}

// loop runs one duty: at once again while there is work, else after the interval.
func (a *Auditor) loop(ctx context.Context, d duty, slots chan struct{}) {
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		worked, err := a.watchedPass(ctx, d)
		<-slots
		if worked > 0 && err == nil {
			continue
		}
		if a.Wait(ctx, a.cfg.Interval) != nil {
			return
		}
	}
}

// pollCatalog updates the verdict that pauses all duties. Deletes make their own check.
func (a *Auditor) pollCatalog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Lease/6)
	defer cancel()
	_ = a.checkCatalog(ctx) // reported through Summary.Holds
}

// keepLease renews the auditor's lease, by which budgets are shared, reads the debts, and
// looks again at what was lost, for no longer than the lease allows. Safety does not rest on it.
func (a *Auditor) keepLease(ctx context.Context) {
	for {
		err := a.register(ctx)
		if err != nil && ctx.Err() == nil {
			a.fail("auditor", "", err)
			a.Logger.Warn("auditor's lease not renewed", "error", err)
		} else {
			a.clear("auditor", "")
		}
		if owed, err := a.Catalog.Debts(ctx); err == nil {
			a.ledger.debts(&owed)
		}
		bound, cancel := context.WithTimeout(ctx, a.cfg.Lease/3)
		a.forgetFinishedTasks(bound)
		a.lookAtLost(bound)
		a.watchVersioning(bound)
		a.checkRepairs(bound)
		cancel()
		a.forget()
		if a.awaitRenewal(ctx, err != nil) != nil {
			return
		}
		a.pollCatalog(ctx)
	}
}

// awaitRenewal waits until the lease is due again. After a failure it keeps trying meanwhile, so that
// status does not report a missing auditor once a catalog outage is over.
func (a *Auditor) awaitRenewal(ctx context.Context, failed bool) error {
	const retries = 10
	period := a.cfg.Lease / 3
	if !failed {
		return a.Wait(ctx, period)
	}
	for range retries {
		if err := a.Wait(ctx, period/retries); err != nil {
			return err
		}
		if a.register(ctx) == nil {
			break
		}
	}
	return nil
}
