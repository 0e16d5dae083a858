package auditor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
)

// OnceOptions shape Once.
type OnceOptions struct {
	// Linger also waits for markers that come due within this time of the last
	// thing done (see Linger for the usual value). 0: what is due now.
	Linger time.Duration
	// ReportBackoff also returns an error for tasks that failed in an earlier run and are not due yet,
	// and for slots that this auditor has failed to settle.
	ReportBackoff bool
	// InOrder runs duties that affect each other one at a time, so that the result does not depend
	// on which is faster. Each duty still works on several tasks at once.
	InOrder bool
}

// Once runs what is due until nothing is due, then returns what was done. Its
// error joins what still stands failed: those markers are postponed, and a later
// run takes them again.
func (a *Auditor) Once(ctx context.Context, o OnceOptions) (Summary, error) {
	if err := a.checkCatalog(ctx); a.monitor.Stale() != nil {
		return a.Summary(), err
	}
	if err := a.register(ctx); err != nil {
		return a.Summary(), fmt.Errorf("register auditor: %w", err)
	}
	defer a.leaveBudget(ctx)
	if a.cfg.Sweep {
		a.scanWanted.Store(true)
		if err := a.sweepNow(ctx); err != nil {
			return a.Summary(), fmt.Errorf("schedule the sweep: %w", err)
		}
	}
	a.watchVersioning(ctx)
	a.forget()
	a.lookAgain(&a.cleanedAt)
	rechecked := false
	for last := a.Clock(); ctx.Err() == nil; {
		worked := a.round(ctx, o)
		if worked > 0 {
			last = a.Clock()
			continue
		}
		d, ok, err := a.soon(ctx, last.Add(o.Linger))
		if err != nil {
			a.fail("auditor", "", err)
		}
		// The run may have deleted the last copy of a receipt's rows since their check.
		if err == nil && !ok && !rechecked && a.checkReceiptsSoon() {
			rechecked = true
			continue
		}
		if err != nil || !ok || a.Wait(ctx, d) != nil {
			break
		}
		a.forget()
	}
	sum, err := a.finish(ctx)
	if err == nil && o.ReportBackoff {
		err = a.inBackoff(ctx)
	}
	return sum, err
}

// leaveBudget ends the auditor's lease, so that its share is the others' at once. Should
// that fail, the lease ends by itself.
func (a *Auditor) leaveBudget(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	if _, err := a.Catalog.RegisterAuditor(ctx, a.ID, time.Nanosecond); err != nil {
		a.Logger.Debug("could not release the auditor's lease; it will expire", "error", err)
	}
}

// round runs every duty once, a few at a time.
func (a *Auditor) round(ctx context.Context, o OnceOptions) int {
	var worked atomic.Int64
	var g errgroup.Group
	g.SetLimit(a.cfg.Concurrency)
	for _, stage := range a.stages(o) {
		for _, d := range stage {
			g.Go(func() error {
				n, _ := a.pass(ctx, d) // pass has counted and kept the error
				worked.Add(int64(n))
				return nil
			})
		}
		_ = g.Wait() // the functions return nil
	}
	a.ledger.round()
	return int(worked.Load())
}

// stages groups the duties that may overlap. With InOrder, only the sweep and settling do:
// settling changes neither the trims nor the old, unreferenced objects that a sweep acts on.
func (a *Auditor) stages(o OnceOptions) (stages [][]duty) {
	if !o.InOrder {
		return [][]duty{a.duties}
	}
	for _, d := range a.duties {
		settling := slices.IndexFunc(stages, func(stage []duty) bool { return stage[0].name == catalog.DutySettle })
		if d.name == catalog.DutySweep && settling >= 0 {
			stages[settling] = append(stages[settling], d)
			continue
		}
		stages = append(stages, []duty{d})
	}
	return stages
}

// soon is how long to wait for the next marker, if one is due before the
// deadline. One that another auditor holds is waited for in small steps.
func (a *Auditor) soon(ctx context.Context, deadline time.Time) (time.Duration, bool, error) {
	left := a.rest(deadline)
	if left <= 0 {
		return 0, false, nil
	}
	due, ok, err := a.Catalog.NextDue(ctx, a.awaited())
	if err != nil || !ok {
		return 0, false, err
	}
	now, err := a.Catalog.Now(ctx)
	if err != nil {
		return 0, false, err
	}
	d := max(due.Sub(now), minWait)
	return d, d <= left, nil
}

// minWait keeps the wait for another auditor's marker from spinning.
const minWait = 50 * time.Millisecond

// awaited are the duties whose markers Once lingers for: none that stand always.
func (a *Auditor) awaited() []catalog.Duty {
	var out []catalog.Duty
	for _, d := range a.duties {
		switch d.name {
		case catalog.DutyPackMerge, catalog.DutyTailFill, catalog.DutyGC, catalog.DutyTrimCheck, catalog.DutyReapCheck, catalog.DutyOrphan, catalog.DutyTeardown, catalog.DutyReclaim:
			out = append(out, d.name)
		}
		if d.name == catalog.DutyGC {
			out = append(out, catalog.DutyDeadBytes, catalog.DutyPurge)
		}
	}
	return out
}

// finish reads the debts that stand and joins what failed.
func (a *Auditor) finish(ctx context.Context) (Summary, error) {
	var errs []error
	if ctx.Err() != nil {
		errs = append(errs, context.Cause(ctx))
	} else if owed, err := a.Catalog.Debts(ctx); err != nil {
		errs = append(errs, err)
	} else {
		a.ledger.debts(&owed)
		a.lookAtLost(ctx)
		a.checkRepairs(ctx)
	}
	a.mu.Lock()
	for _, key := range slices.Sorted(maps.Keys(a.failures)) {
		errs = append(errs, a.failures[key])
	}
	a.mu.Unlock()
	return a.Summary(), errors.Join(errs...)
}
