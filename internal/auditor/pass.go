package auditor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/orphan"
)

const (
	// maxCause bounds the error text that a marker keeps.
	maxCause = 500
	// maxFailures bounds the errors that Once returns.
	maxFailures = 100
	// maxMet is how often a marker at one version may come up in one Once without
	// anything being done about it.
	maxMet = 3
	// maxCounted bounds the markers that are counted. A spin repeats one batch, so a reset only delays its detection.
	maxCounted = 16 * orphan.BatchMax
)

// pass runs one duty once: guard, run, account. Its error is in the ledger too.
func (a *Auditor) pass(ctx context.Context, d duty) (int, error) {
	name := string(d.name)
	if err := a.monitor.Stale(); err != nil {
		return 0, err
	}
	if d.deletes {
		if ok, err := a.mayDelete(ctx, d.name); !ok {
			return 0, err
		}
	}
	start, before := a.Clock(), requests(a.Classes)
	run := d.run
	if a.Around != nil {
		run = func(ctx context.Context) (int, error) { return a.Around(ctx, name, d.run) }
	}
	worked, err := run(ctx)
	took := a.Clock().Sub(start)
	if err != nil {
		a.fail(d.name, "", err)
	} else {
		a.clear(d.name, "")
	}
	if err != nil && ctx.Err() == nil { // a stop that cuts a duty short is nothing to be alarmed at
		a.Logger.Error("background job failed", "duty", name, "error", err)
	}
	a.ledger.note(name, func(s *DutySummary) {
		if err == nil {
			s.LastSuccess = start
		}
		if worked == 0 && err == nil {
			return
		}
		s.Started++
		s.Seconds += took.Seconds()
		for op, n := range requests(a.Classes) {
			if n > before[op] {
				s.Requests[string(op)] += n - before[op]
			}
		}
		if err == nil {
			s.Completed++
		}
	})
	return worked, err
}

// mayDelete asks the guard.
func (a *Auditor) mayDelete(ctx context.Context, d catalog.Duty) (bool, error) {
	why, err := a.guard.allow(ctx)
	if err == nil {
		err = a.guard.belongs(ctx)
	}
	if ctx.Err() == nil {
		a.noteUnread(err)
	}
	if err != nil {
		a.fail(d, "", err)
		if errors.Is(err, ErrNotOurs) {
			a.ledger.keep(string(d), "bucket not ours", 1)
		}
		return false, err
	}
	if why != "" {
		a.ledger.keep(string(d), "clock", 1)
	}
	return why == "", nil
}

// take leases due markers of a duty. One that came up at the same version again
// and again without an error is treated as failed: nothing may spin.
func (a *Auditor) take(ctx context.Context, d catalog.Duty) ([]catalog.Marker, error) {
	return a.takeUpTo(ctx, d, a.cfg.Batch)
}

func (a *Auditor) takeUpTo(ctx context.Context, d catalog.Duty, limit int) ([]catalog.Marker, error) {
	taken, err := a.Catalog.TakeDue(ctx, catalog.Take{Duties: []catalog.Duty{d}, Owner: a.ID, Lease: a.cfg.Lease, Limit: limit})
	if err != nil {
		return nil, fmt.Errorf("take due %s markers: %w", d, err)
	}
	a.noteTaken(d, taken)
	markers := taken[:0]
	for _, m := range taken {
		if a.meet(m.MarkerRef) {
			markers = append(markers, m)
			continue
		}
		a.putBack(ctx, m, errors.New("the task ran repeatedly without making progress"))
	}
	return markers, nil
}

// meet counts how often a marker came up unchanged.
func (a *Auditor) meet(m catalog.MarkerRef) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.met) >= maxCounted {
		clear(a.met)
	}
	a.met[m]++
	return a.met[m] <= maxMet
}

// unmeet takes a marker out of the count of take: that it came up unchanged is explained.
func (a *Auditor) unmeet(m catalog.MarkerRef) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.met, m)
}

// forget starts the count of take anew.
func (a *Auditor) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.met)
}

// putBack postpones a failed marker and counts it.
func (a *Auditor) putBack(ctx context.Context, m catalog.Marker, cause error) {
	if a.restartsAfter(m.Duty, cause) {
		return
	}
	a.fail(m.Duty, m.ID, cause)
	if ctx.Err() != nil {
		return // it was cut short by a stop, and comes up again
	}
	a.Logger.Warn("queued task failed", "duty", string(m.Duty), "id", m.ID, "attempts", m.Attempts+1, "error", cause)
	a.alarm(ctx, m.Duty, cause)
	a.postpone(ctx, m, cause)
}

// postpone backs a marker off that cannot be served yet; by itself it does not call
// it failed. A cancelled ctx writes nothing: the lease ends by itself.
func (a *Auditor) postpone(ctx context.Context, m catalog.Marker, cause error) {
	if ctx.Err() != nil {
		return
	}
	text := cause.Error()
	err := a.Catalog.Postpone(ctx, m.MarkerRef, objstore.Backoff(m.Attempts, a.cfg.Backoff, a.cfg.BackoffMax, cause), text[:min(len(text), maxCause)])
	// A conflict means that it was armed since, or resolved by another: both are
	// what such a marker may hope for.
	if err != nil && !errors.Is(err, catalog.ErrConflict) && !errors.Is(err, catalog.ErrNotFound) {
		a.fail(m.Duty, m.ID, errors.Join(cause, fmt.Errorf("postpone: %w", err)))
	}
}

// each runs one step per marker, a few at once, and puts back what failed. It
// returns how many got done.
func (a *Auditor) each(ctx context.Context, markers []catalog.Marker, step func(context.Context, catalog.Marker) error) int {
	errs := make([]error, len(markers))
	var g errgroup.Group
	g.SetLimit(a.cfg.Concurrency)
	for i, m := range markers {
		g.Go(func() error {
			if errs[i] = context.Cause(ctx); errs[i] == nil {
				errs[i] = step(ctx, m)
			}
			return nil
		})
	}
	_ = g.Wait() // the functions return nil: their errors are in errs
	done := 0
	for i, m := range markers {
		if a.settleFate(ctx, m, errs[i]) {
			done++
		}
	}
	return done
}

// settleFate accounts for one marker.
func (a *Auditor) settleFate(ctx context.Context, m catalog.Marker, err error) bool {
	if err != nil {
		a.putBack(ctx, m, err)
		return false
	}
	a.clear(m.Duty, m.ID)
	return true
}

// fail remembers an error until the same thing succeeds.
func (a *Auditor) fail(d catalog.Duty, id string, err error) {
	if id != "" && a.restartsAfter(d, err) {
		return
	}
	if stopped := errors.Is(err, context.Canceled); !stopped {
		a.ledger.fail(string(d), err)
	}
	a.stalls.result(task{d, id}, err)
	if id != "" && isUnavailable(err) {
		a.suspectOutage()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.failures) < maxFailures {
		task := string(d) + " " + id
		if !strings.HasPrefix(err.Error(), task+":") {
			err = fmt.Errorf("%s: %w", task, err)
		}
		a.failures[task] = err
	}
}

func (a *Auditor) clear(d catalog.Duty, id string) {
	if d != catalog.DutySettle { // see forgetSettledChains
		a.stalls.result(task{d, id}, nil)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.failures, string(d)+" "+id)
}

// rest is the time until t by the process's clock.
func (a *Auditor) rest(t time.Time) time.Duration { return t.Sub(a.Clock()) }
