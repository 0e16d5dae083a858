package receipts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
)

const (
	// receiptsItem names this work among the failures of the duty.
	receiptsItem = "receipts"
	// batchTargets end a batch of receipts, to bound its memory.
	batchTargets = 100_000
	// abandonedAfter is how long the receipt of a delete that never happened is kept.
	abandonedAfter = 7 * 24 * time.Hour
	// recountEvery bounds how long the count of partial receipts can miss the work of another auditor.
	recountEvery = time.Hour
)

// memory only saves work.
type memory struct {
	next time.Time // when all receipts are checked together, and the buckets may be listed again
	byID map[string]*receiptMemory
	// recount is when the partial receipts are counted again. It is zero once the pending ones have changed.
	recount time.Time
}

// receiptMemory is what earlier checks of one receipt have found.
type receiptMemory struct {
	next   time.Time // set while the receipt is not expected to complete
	work   uint64    // a hash of the work that the fields below describe
	listed time.Time // the start of the last search that reached every bucket
	clean  objectSet
	// purges are the markers of forgotten streams that can be its own. It is nil while a target has a marker.
	purges   map[string]bool
	prefixes *prefixTargets // nil until they are listed
}

// receiptRound is one check of the receipts that are due.
type receiptRound struct {
	*pass
	scheduled bool
	buckets   []Bucket // for the receipts that wait only for versioning
	batch     []*receiptCheck
	targets   int
	prune     bool
	totals    erasure.Totals
	pending   map[string]bool
	listings  prefixListings
}

// checkReceipts completes the receipts of whose rows no bucket has a copy, and stores the reasons of the others.
func (c *pass) checkReceipts(ctx context.Context) error {
	m := &c.memory
	r := &receiptRound{pass: c, scheduled: c.until(m.next) <= 0, pending: map[string]bool{}}
	tasks, err := erasure.Tasks(ctx, c.Catalog, "")
	if err != nil {
		return err
	}
	if len(tasks) == 0 {
		m.keepOnly(nil)
		c.setTotals(erasure.Totals{})
		c.host.SetError(receiptsItem, nil)
		return nil
	}
	err = r.begin(ctx)
	if errors.Is(err, oldcopies.ErrHeld) {
		return r.countOnly(ctx)
	}
	if err != nil {
		return err
	}
	if r.scheduled {
		m.next = c.Clock().Add(erasure.CheckEvery(r.readGrace()))
	}
	var failures []error
	for len(tasks) > 0 {
		r.listings = prefixListings{}
		for i := range tasks {
			failures = append(failures, r.add(ctx, &tasks[i]))
		}
		if tasks, err = erasure.Tasks(ctx, c.Catalog, tasks[len(tasks)-1].ID); err != nil {
			return err
		}
	}
	failures = append(failures, r.flush(ctx), r.pruneReceipts(ctx))
	m.keepOnly(r.pending)
	c.setTotals(r.totals)
	if err := errors.Join(failures...); err != nil {
		return err
	}
	if r.scheduled {
		c.host.SetError(receiptsItem, nil)
	}
	return nil
}

// keepOnly forgets the receipts that are no longer pending.
func (m *memory) keepOnly(pending map[string]bool) {
	before := len(m.byID)
	maps.DeleteFunc(m.byID, func(id string, _ *receiptMemory) bool { return !pending[id] })
	if len(m.byID) < before {
		m.recount = time.Time{}
	}
}

// countPartial reads every receipt, so it does that only if one can have become partial or ceased to be.
func (c *pass) countPartial(ctx context.Context) error {
	m := &c.memory
	if c.until(m.recount) > 0 {
		return nil
	}
	partial, err := erasure.CountPartial(ctx, c.Catalog)
	if err != nil {
		return err
	}
	m.recount = c.Clock().Add(recountEvery)
	c.partial.Store(int64(partial))
	return nil
}

// countOnly keeps the alert for overdue receipts working while deletes are suspended.
func (r *receiptRound) countOnly(ctx context.Context) error {
	totals, err := erasure.CountPending(ctx, r.Catalog, r.now)
	if err != nil {
		return err
	}
	r.setTotals(totals)
	return nil
}

// add counts a pending receipt, and puts it in the batch if it is due.
func (r *receiptRound) add(ctx context.Context, t *erasure.Task) error {
	r.count(t, 1)
	r.pending[t.ID] = true
	m := r.memory.byID[t.ID]
	if m == nil {
		m = new(receiptMemory)
		r.memory.byID[t.ID] = m
		if r.partial.Load() > 0 { // it can be one of them
			r.memory.recount = time.Time{}
		}
	}
	if !t.Accepted {
		r.passWithin(max(r.until(m.next), r.until(r.memory.next)))
	}
	if !r.isDue(t, m) {
		return nil
	}
	if t.Accepted || t.Overdue(r.now) {
		m.next = r.Clock().Add(r.readGrace())
	}
	if r.stillVersioned(ctx, t) {
		return nil
	}
	work, err := t.Work(ctx, r.Catalog)
	if errors.Is(err, catalog.ErrConflict) {
		return nil // a request or another auditor has changed it
	}
	if err != nil {
		return err
	}
	c := newReceiptCheck(t, work, m)
	if err := r.addPrefixTargets(ctx, c); err != nil {
		return err
	}
	r.batch, r.targets = append(r.batch, c), r.targets+len(c.targets)
	if r.targets < batchTargets {
		return nil
	}
	return r.flush(ctx)
}

func (r *receiptRound) count(t *erasure.Task, n int) {
	if t.State != erasure.Pending {
		return
	}
	r.totals.Pending += n
	if t.Overdue(r.now) {
		r.totals.Overdue += n
	}
}

func (r *receiptRound) isDue(t *erasure.Task, m *receiptMemory) bool {
	if t.Unfinished && !t.Overdue(r.now) {
		return false // its request may still be running
	}
	if t.Checked.IsZero() {
		return true
	}
	return r.scheduled && r.until(m.next) <= 0
}

// stillVersioned reports whether a receipt waits only for versioning, and that has not changed.
func (r *receiptRound) stillVersioned(ctx context.Context, t *erasure.Task) bool {
	if !onlyVersioning(t.Reasons) {
		return false
	}
	if r.buckets == nil {
		r.buckets = r.host.CheckBuckets(ctx)
	}
	return slices.ContainsFunc(r.buckets, func(b Bucket) bool { return b.Versioned && b.Accepted == t.Accepted })
}

func onlyVersioning(reasons []erasure.Reason) bool {
	return len(reasons) > 0 && !slices.ContainsFunc(reasons, func(r erasure.Reason) bool { return r.Code != reasonVersioning })
}

// flush checks the batch, and stores the results.
func (r *receiptRound) flush(ctx context.Context) error {
	checks := r.batch
	r.batch, r.targets = nil, 0
	if len(checks) == 0 {
		return nil
	}
	b := &receiptBatch{pass: r.pass, checks: checks}
	if err := b.run(ctx, r.scheduled); err != nil {
		return err
	}
	var finished []*receiptCheck
	for _, c := range checks {
		if len(c.reasons) == 0 || r.isAbandoned(c) {
			finished = append(finished, c)
		} else if err := r.storePending(ctx, c); err != nil {
			return err
		}
	}
	return journal.BatchResumable(ctx, func(ctx context.Context) error { return r.finish(ctx, finished) })
}

func (r *receiptRound) isAbandoned(c *receiptCheck) bool {
	return c.Unfinished && c.has(reasonNotDeleted) && r.now.Sub(c.Deadline) > abandonedAfter
}

// storePending writes a receipt that stays pending, if it has changed. The journal need not wait for that.
func (r *receiptRound) storePending(ctx context.Context, c *receiptCheck) error {
	c.Reasons = c.reasons
	if c.unchanged() {
		return nil
	}
	c.Checked = r.now
	changes, err := c.Save()
	if err != nil {
		return err
	}
	stored, err := r.replace(ctx, c, append(changes, c.listedTargets...))
	r.prune = r.prune || stored && c.Accepted
	return err
}

// replace reports false if a request or another auditor has changed the receipt since it was read.
func (r *receiptRound) replace(ctx context.Context, c *receiptCheck, changes []catalog.StateChange) (stored bool, _ error) {
	if err := r.Monitor.Stale(); err != nil {
		return false, err
	}
	_, err := r.Catalog.UpdateState(ctx, changes...)
	if errors.Is(err, catalog.ErrConflict) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("update receipt %s: %w", c.ID, err)
	}
	r.count(c.stored, -1)
	r.count(&c.Task, 1)
	return true, nil
}

// finish completes or drops receipts. It runs in the database session of their check, so a failover
// cannot have undone what that check saw.
func (r *receiptRound) finish(ctx context.Context, checks []*receiptCheck) error {
	var events []catalog.AuditRow
	var failures []error
	for _, c := range checks {
		if len(c.reasons) > 0 {
			failures = append(failures, r.drop(ctx, c))
			continue
		}
		stored, err := r.complete(ctx, c)
		failures = append(failures, err)
		if stored {
			events = append(events, completionEvent(&c.Receipt))
		}
	}
	if len(events) == 0 {
		return errors.Join(failures...)
	}
	r.prune, r.memory.recount = true, time.Time{}
	r.worked += len(events)
	r.host.Count("receipts completed", len(events))
	// BUG: a crash here loses the events, as it does those of any request. The receipts are complete.
	return errors.Join(append(failures, journal.NewRecorder(r.Catalog).Record(ctx, events))...)
}

func (r *receiptRound) complete(ctx context.Context, c *receiptCheck) (stored bool, _ error) {
	now, err := r.trustedNow(ctx)
	if err != nil {
		return false, err
	}
	c.Finish()
	c.Reasons, c.Unfinished = nil, false
	c.Checked, c.Completed = now, now
	changes, err := c.Save()
	if err != nil {
		return false, err
	}
	if stored, err = r.replace(ctx, c, changes); stored {
		r.Logger.Info(finishedMessage(c.State), "receipt", c.ID, "reference", c.Reference, "rows", c.Rows)
	}
	return stored, err
}

func (r *receiptRound) drop(ctx context.Context, c *receiptCheck) error {
	changes, err := c.Drop(ctx, r.Catalog)
	if err != nil {
		return err
	}
	dropped, err := r.replace(ctx, c, changes)
	if dropped {
		r.count(&c.Task, -1)
		r.Logger.Warn("dropped the receipt of a purge whose rows were never deleted", "receipt", c.ID, "reference", c.Reference)
	}
	return err
}

func finishedMessage(state erasure.State) string {
	if state == erasure.Partial {
		return "receipt partial"
	}
	return "receipt complete"
}

func completionEvent(r *erasure.Receipt) catalog.AuditRow {
	detail := fmt.Sprintf("no bucket has a copy of its %s", printable.Count(int(r.Rows), "row"))
	if r.Rows == 0 { // rows that were deleted before the request are covered, but not counted
		detail = "no bucket has a copy of the rows that it covers"
	}
	if review := r.Coverage.Review; review.Rows > 0 {
		detail += fmt.Sprintf("; %s reviewed and kept %s", cmp.Or(review.By, "anonymous"), printable.Count(int(review.Rows), "row"))
	}
	return receiptEvent("receipt-"+string(r.State), r, detail)
}

func receiptEvent(kind string, r *erasure.Receipt, detail string) catalog.AuditRow {
	if r.Unchecked > 0 {
		detail += "; " + printable.Count(int(r.Unchecked), "row") + " unchecked"
	}
	if r.Coverage.Limited {
		detail += "; the token covered only a part of the selection"
	}
	if r.Reference != "" {
		detail += "; reference " + r.Reference
	}
	return catalog.AuditRow{Kind: kind, Subject: r.ID, Detail: detail}
}

// pruneReceipts applies the bound on finished receipts. A partial one is an open request, so an event
// precedes its deletion.
func (r *receiptRound) pruneReceipts(ctx context.Context) error {
	if !r.prune {
		return nil
	}
	return journal.PruneState(ctx, r.Catalog, func() ([]catalog.StateChange, error) {
		changes, withGaps, err := erasure.PreparePrune(ctx, r.Catalog)
		if err != nil {
			return nil, err
		}
		if len(withGaps) == 0 {
			return changes, nil
		}
		events := make([]catalog.AuditRow, len(withGaps))
		for i := range withGaps {
			r.Logger.Warn("dropping the oldest partial receipt, because too many are unresolved", "receipt", withGaps[i].ID, "reference", withGaps[i].Reference)
			events[i] = receiptEvent("receipt-dropped", &withGaps[i], "it was the oldest of too many partial receipts")
		}
		return changes, journal.NewRecorder(r.Catalog).Record(ctx, events)
	})
}
