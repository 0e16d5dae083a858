package auditor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/segment"
)

// reviewEvery is how stale Summary.Dead may be about the work of other auditors.
const reviewEvery = time.Minute

// slotPatience is how long past its deadline a slot may wait for a running settle or
// teardown before status reports it.
const slotPatience = time.Minute

var errSlotPending = errors.New("waiting for an earlier slot to be settled")

// runGC is the gc duty: it finds dead bytes, acts on the deadlines that have passed, and
// rewrites objects. A step that fails does not hold up the next.
func (a *Auditor) runGC(ctx context.Context) (int, error) {
	var errs []error
	if !a.restsFrom(&a.reviewed, reviewEvery) {
		wanted := a.scanWanted.Swap(false)
		errs = append(errs, a.applyShorterGrace(ctx), a.reviewRecords(ctx), a.forgetIfDue(ctx, wanted), a.scanIfDue(ctx, wanted))
		a.stalls.result(task{catalog.DutyGC, reviewTask}, errors.Join(errs...))
		if wanted && dbsession.Ended(errors.Join(errs...)) {
			a.scanSoon()
		}
		if isOutage(errors.Join(errs...)) {
			a.reviewSoon()
		}
	}
	worked := 0
	for _, step := range []func(context.Context) (int, error){a.runPurges, a.runDeadlines, a.runRewrites(catalog.DutyGC)} {
		n, err := step(ctx)
		worked, errs = worked+n, append(errs, err)
	}
	if worked == 0 && a.deadChanged.Load() {
		_, err := a.sumRecords(ctx)
		errs = append(errs, err)
	}
	return worked, errors.Join(errs...)
}

// reviewSoon makes the next review due after outagePoll, because the duty counts as stalled until one succeeds.
func (a *Auditor) reviewSoon() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.reviewed.IsZero() {
		a.reviewed = a.Clock().Add(outagePoll - reviewEvery)
	}
}

// runDeadlines serves the records that are due. It works on one at a time, because the
// records of a chain's slots share one settle lease.
func (a *Auditor) runDeadlines(ctx context.Context) (int, error) {
	markers, err := a.take(ctx, catalog.DutyDeadBytes)
	if err != nil || len(markers) == 0 {
		return 0, err
	}
	grace, err := a.readGrace(ctx)
	if err != nil {
		return 0, err
	}
	worked := 0
	for _, m := range markers {
		if ctx.Err() != nil {
			return worked, context.Cause(ctx)
		}
		a.unmeet(m.MarkerRef) // it is polled until its object is deleted
		progress, err := a.enforceDeadline(ctx, m, grace)
		if a.settleFate(ctx, m, err) && progress {
			worked++
		}
	}
	return worked, nil
}

func (a *Auditor) enforceDeadline(ctx context.Context, m catalog.Marker, grace time.Duration) (progress bool, err error) {
	record, err := catalog.ParseDeadBytes(m.ID)
	if err != nil {
		return false, err
	}
	key, err := segment.ParseKey(record.Key)
	if err != nil {
		return false, err
	}
	if key.Kind == segment.KeySlot {
		progress, err = a.expireSlots(ctx, m, key, grace)
		switch {
		case !errors.Is(err, errSlotPending):
			return progress, err
		case a.rest(record.Deadline.Add(slotPatience)) > 0:
			return false, a.leave(ctx, m, a.cfg.Backoff)
		}
		a.postpone(ctx, m, retries.Overdue(err))
		return false, nil
	}
	return a.expireObject(ctx, m, record.Key, grace)
}

// expireObject schedules a gc for as long as the object has live rows. The rewrite arms
// the reap-check that deletes it.
func (a *Auditor) expireObject(ctx context.Context, m catalog.Marker, key string, grace time.Duration) (progress bool, err error) {
	refs, err := a.Catalog.Liveness(ctx, key)
	if err != nil {
		return false, err
	}
	live := slices.ContainsFunc(refs, func(r catalog.LiveRef) bool { return !r.Dead(r.LiveFrom) })
	next, poll := catalog.DutyReapCheck, grace
	if live {
		next, poll = catalog.DutyGC, min(grace, a.cfg.Lease) // a large object takes several rewrites
	}
	pending, err := a.hasMarker(ctx, next, key)
	switch {
	case err != nil:
		return false, err
	case !pending && len(refs) == 0:
		return true, a.resolveRecord(ctx, m.MarkerRef)
	case !pending && live:
		if err := a.Catalog.Arm(ctx, catalog.DutyGC, key, refs[0].Class, 0); err != nil {
			return false, err
		}
		a.ledger.count(string(catalog.DutyGC), "deadline reached", 1)
		progress = true
	}
	return progress, a.leave(ctx, m, poll)
}

// expireSlots moves the live rows out of a chain's slots up to last, and hands those
// slots to the trim-check. Consumers that held them read from settled objects instead.
func (a *Auditor) expireSlots(ctx context.Context, m catalog.Marker, last segment.Key, grace time.Duration) (progress bool, err error) {
	row, err := a.Catalog.Chain(ctx, last.Chain)
	if err != nil {
		return false, err
	}
	if row.Trimmed > last.ID {
		return true, a.resolveRecord(ctx, m.MarkerRef)
	}
	if row.Rewritten <= last.ID {
		if err := a.keepVoidSlots(ctx, &row); err != nil {
			return false, err
		}
		if row, err = a.Catalog.AdvanceRewritten(ctx, last.Chain, catalog.ReleaseSlots); err != nil {
			return false, err
		}
		progress = row.Rewritten > last.ID
	}
	// After a crash here the record is still due, and the next run arms the trim-check.
	if row.Condemned < row.Rewritten {
		if err := a.Catalog.Arm(ctx, catalog.DutyTrimCheck, catalog.ChainID(last.Chain), "", grace); err != nil {
			return false, err
		}
	}
	if row.Rewritten > last.ID {
		return progress, a.leave(ctx, m, grace)
	}
	if progress, err = a.drain(ctx, last); err != nil {
		return false, err
	}
	if progress {
		return true, a.leave(ctx, m, 0)
	}
	return false, fmt.Errorf("%w; see strandline explain %s", errSlotPending, segment.SlotKey(last.Chain, row.Rewritten))
}

// drain settles one batch of the slots up to last.
func (a *Auditor) drain(ctx context.Context, last segment.Key) (progress bool, err error) {
	r, err := a.Settler.Drain(ctx, last.Chain, last.ID, a.ID+"/gc") // not the settle duty's lease
	a.moved(string(catalog.DutyGC), &r)
	if err == nil && !onlyKeptSlots(r.Failures) && !raced(&r) {
		a.alarms(ctx, catalog.DutyGC, r.Failures)
		err = fmt.Errorf("settle stream %q of chain %s: %w", r.Failures[0].Stream, last.Chain, r.Failures[0].Err)
	}
	return r.Outputs+r.Resolved > 0, err
}

func (a *Auditor) hasMarker(ctx context.Context, d catalog.Duty, id string) (bool, error) {
	_, err := a.Catalog.Marker(ctx, d, id)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (a *Auditor) readGrace(ctx context.Context) (time.Duration, error) {
	settings, err := a.Catalog.Settings(ctx)
	if err != nil {
		return 0, err
	}
	now, err := a.Catalog.Now(ctx)
	return settings.ReadGrace.Deleting(now, catalog.DefaultReadGrace), err
}
