package auditor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

// Every object that mixes deleted and live rows gets a catalog.DeadBytes record, which
// is removed when the object is deleted. Records are written after the teardown or reclaim
// that found the rows, outside its transaction. If the process dies in between, the
// periodic scan (deadscan.go) writes them. A reap-check writes its record before it resolves.

// unmeasured is the size recorded for dead bytes that are known only to exist.
const unmeasured = 1

// deadFinding is what one observation adds to an object's record.
type deadFinding struct {
	added   int64 // bytes that died since the record was written
	atLeast int64 // a lower bound of the total
	exact   bool  // atLeast was measured and replaces the total
	purge   bool  // the deadline is now
	// deleted is when the rows were deleted, if that is known. The deadline counts from it.
	deleted time.Time
}

// GCMaxAge is the effective Config.GCMaxAge.
func (a *Auditor) GCMaxAge() time.Duration { return a.cfg.GCMaxAge }

// planRecord applies a finding. A deadline only ever moves earlier.
func planRecord(d catalog.DeadBytes, f deadFinding, now time.Time, maxAge time.Duration) catalog.DeadBytes {
	if d.Since.IsZero() {
		d.Since = now
	}
	if !f.deleted.IsZero() && f.deleted.Before(d.Since) {
		d.Since = f.deleted
	}
	if due := d.Since.Add(maxAge); d.Deadline.IsZero() || due.Before(d.Deadline) {
		d.Deadline = due
	}
	if f.purge && now.Before(d.Deadline) {
		d.Deadline = now
	}
	d.Bytes = max(d.Bytes+f.added, f.atLeast)
	if f.exact {
		d.Bytes = f.atLeast
	}
	return d
}

// recordDead creates or updates the record of a key.
func (a *Auditor) recordDead(ctx context.Context, key string, f deadFinding) error {
	have, err := catalog.DeadObjectAt(ctx, a.Catalog, key)
	if err != nil {
		return err
	}
	now, err := a.Catalog.Now(ctx)
	if err != nil {
		return err
	}
	have.Key = key
	want := planRecord(have.DeadBytes, f, now, a.cfg.GCMaxAge)
	if len(have.Markers) == 1 && have.Markers[0].ID == want.ID() {
		return nil
	}
	if err := a.Catalog.Arm(ctx, catalog.DutyDeadBytes, want.ID(), "", max(want.Deadline.Sub(now), 0)); err != nil {
		return fmt.Errorf("record dead bytes of %s: %w", key, err)
	}
	// A crash here leaves two markers for the key, which readers merge.
	return a.resolveRecord(ctx, have.Markers...)
}

func (a *Auditor) resolveRecord(ctx context.Context, markers ...catalog.MarkerRef) error {
	a.deadChanged.Store(true)
	for _, m := range markers {
		if err := a.Catalog.Resolve(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// recordProbes records the dead bytes that a reap pass measured. A reap-check fails unless its record
// is written, because nothing else would find the old copy of a row that is cleaned, now or later (I13).
func (a *Auditor) recordProbes(ctx context.Context, results []reap.Result) {
	var g errgroup.Group
	g.SetLimit(a.cfg.Concurrency)
	for i := range results {
		r := &results[i]
		if dead := r.Tally.DeadBytes + r.Tally.CutBytes; r.Err == nil && r.Tally.LiveChunks > 0 && dead > 0 {
			g.Go(func() error {
				r.Err = a.recordDead(ctx, r.Marker.ID, deadFinding{atLeast: dead, exact: true})
				return nil
			})
		}
	}
	_ = g.Wait() // the errors are in the results
}

// forgetReaped removes the records of the objects that a reap pass deleted.
func (a *Auditor) forgetReaped(ctx context.Context, results []reap.Result) error {
	some, err := a.Catalog.MarkersOf(ctx, catalog.DutyDeadBytes, "", 1)
	if err != nil || len(some) == 0 {
		return err
	}
	deleted := slices.DeleteFunc(slices.Clone(results), func(r reap.Result) bool {
		return r.Err != nil || r.Outcome != reap.Reaped && r.Outcome != reap.GoneBefore && r.Outcome != reap.GoneAlone
	})
	return forEach(ctx, a.cfg.Concurrency, deleted, func(r reap.Result) error {
		have, err := catalog.DeadObjectAt(ctx, a.Catalog, r.Marker.ID)
		if err != nil {
			return err
		}
		return a.resolveRecord(ctx, have.Markers...)
	})
}

// forgetTrimmedSlots removes the records of a chain's deleted slots.
func (a *Auditor) forgetTrimmedSlots(ctx context.Context, row *catalog.ChainRow) error {
	records, err := catalog.DeadObjects(ctx, a.Catalog, segment.SlotPrefix(row.Chain))
	if err != nil {
		return err
	}
	first := segment.SlotKey(row.Chain, row.Trimmed)
	records = slices.DeleteFunc(records, func(o catalog.DeadObject) bool { return o.Key >= first })
	return forEach(ctx, a.cfg.Concurrency, records, func(o catalog.DeadObject) error { return a.resolveRecord(ctx, o.Markers...) })
}

// reviewRecords refreshes Summary.Dead, and shortens deadlines that were set under a
// longer GCMaxAge.
func (a *Auditor) reviewRecords(ctx context.Context) error {
	records, err := a.sumRecords(ctx)
	if err != nil {
		return err
	}
	records = slices.DeleteFunc(records, func(o catalog.DeadObject) bool { return o.Deadline.Sub(o.Since) <= a.cfg.GCMaxAge })
	return forEach(ctx, a.cfg.Concurrency, records, func(o catalog.DeadObject) error { return a.recordDead(ctx, o.Key, deadFinding{}) })
}

// sumRecords reads all records and stores their totals in the ledger.
func (a *Auditor) sumRecords(ctx context.Context) ([]catalog.DeadObject, error) {
	a.deadChanged.Store(false)
	records, err := catalog.DeadObjects(ctx, a.Catalog, "")
	if err != nil {
		return nil, err
	}
	now, err := a.Catalog.Now(ctx)
	if err != nil {
		return nil, err
	}
	a.ledger.mu.Lock()
	defer a.ledger.mu.Unlock()
	a.ledger.deadTotals, a.ledger.deadRead = catalog.SumDead(records, now), a.Clock()
	return records, nil
}

// forEach calls do for every item, limit at a time, and returns the first error. A
// failed item does not stop the others.
func forEach[T any](ctx context.Context, limit int, items []T, do func(T) error) error {
	var g errgroup.Group
	g.SetLimit(limit)
	for _, item := range items {
		if ctx.Err() != nil {
			return errors.Join(context.Cause(ctx), g.Wait())
		}
		g.Go(func() error { return do(item) })
	}
	return g.Wait()
}
