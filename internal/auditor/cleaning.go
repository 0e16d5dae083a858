package auditor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/cleaner"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/auditor/receipts"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

const cleanDuty = string(cleaner.Duty)

// partitionCleaner is the part of Settler that cleans compacted topics.
type partitionCleaner interface {
	Clean(context.Context, cleaned.Batch) (settle.Report, error)
}

func (a *Auditor) newCleaner() *cleaner.Cleaner {
	deps := cleaner.Deps{ID: a.ID, Catalog: a.Catalog, Classes: a.Classes, Monitor: a.monitor, Logger: a.Logger, Clock: a.Clock}
	return cleaner.New(deps, cleaner.Config{
		Period:       a.cfg.CleanEvery + a.cfg.Interval,
		TombstoneLag: a.cfg.GCMaxAge,
		KeyBytes:     a.cfg.CleanKeyBytes,
		Backoff:      a.cfg.Backoff,
		BackoffMax:   a.cfg.BackoffMax,
	})
}

func (a *Auditor) newReceiptChecker() *receipts.Checker {
	return receipts.New(receipts.Deps{
		Catalog: a.Catalog, Classes: a.Classes, Monitor: a.monitor, Logger: a.Logger, Clock: a.Clock,
		Concurrency: a.cfg.Concurrency,
	})
}

// runClean runs a pass of the cleaner every CleanEvery, or sooner if the last one left work or failed.
func (a *Auditor) runClean(ctx context.Context) (int, error) {
	if a.restsFrom(&a.cleanedAt, a.cfg.CleanEvery) {
		return 0, nil
	}
	result, err := a.cleaner.Run(ctx, cleanerHost{a})
	if result.Again || err != nil {
		a.lookAgain(&a.cleanedAt)
	} else if result.Within > 0 {
		a.cleanWithin(result.Within)
	}
	return result.Worked, err
}

func (a *Auditor) cleanWithin(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if sooner := a.Clock().Add(d - a.cfg.CleanEvery); sooner.Before(a.cleanedAt) {
		a.cleanedAt = sooner
	}
}

// checkReceiptsSoon makes the pending receipts due, and reports whether there are any.
func (a *Auditor) checkReceiptsSoon() bool {
	if a.receipts.Totals().Pending == 0 {
		return false
	}
	a.receipts.CheckSoon()
	a.lookAgain(&a.cleanedAt)
	return true
}

// cleanerHost implements cleaner.Host and receipts.Host, which document its methods.
type cleanerHost struct{ *Auditor }

func (h cleanerHost) CheckReceipts(ctx context.Context) (worked int, within time.Duration) {
	return h.receipts.Run(ctx, h)
}

func (h cleanerHost) Drain(ctx context.Context, c segment.Chain, through segment.ID) (outputs int, _ error) {
	for range maxBatches {
		r, err := h.Settler.Drain(ctx, c, through, h.ID+"/"+cleanDuty) // not the settle duty's lease
		h.moved(string(catalog.DutySettle), &r)
		outputs += r.Outputs
		if err != nil {
			return outputs, err
		}
		if !onlyKeptSlots(r.Failures) && !raced(&r) {
			h.alarms(ctx, cleaner.Duty, r.Failures)
			return outputs, fmt.Errorf("settle stream %q of chain %s: %w", r.Failures[0].Stream, c, r.Failures[0].Err)
		}
		if r.Outputs+r.Resolved == 0 {
			break
		}
	}
	return outputs, nil
}

func (h cleanerHost) Rewrite(ctx context.Context, batch cleaned.Batch) (cleaner.Rewritten, error) {
	r, err := h.Settler.Clean(ctx, batch)
	h.moved(cleanDuty, &r)
	failures := map[string]error{}
	for _, f := range r.Failures {
		failures[f.Stream] = f.Err
	}
	return cleaner.Rewritten{Idle: r.Idle, Failures: failures}, err
}

func (h cleanerHost) ChargeRead(ctx context.Context, bytes int64) error {
	if h.Budget == nil {
		return nil
	}
	return h.Budget.Spend(ctx, bytes, 1)
}

func (h cleanerHost) CheckBuckets(ctx context.Context) (buckets []receipts.Bucket) {
	for _, class := range slices.Sorted(maps.Keys(h.Classes)) {
		for _, store := range h.Classes[class] {
			if slices.ContainsFunc(buckets, func(b receipts.Bucket) bool { return b.Name == store.Name() }) {
				continue
			}
			found, err := h.checkVersions(ctx, store)
			b := receipts.Bucket{Name: store.Name(), Versioned: found.kept, Accepted: h.cfg.AcceptVersioned, Detail: found.detail}
			if err != nil && !found.kept {
				b.Err = err
				h.Logger.Warn("could not check a bucket for pending receipts", "store", b.Name, "error", err)
			}
			buckets = append(buckets, b)
		}
	}
	return buckets
}

func (h cleanerHost) ReclaimObject(ctx context.Context, store *objstore.Store, key string) (bool, error) {
	for _, class := range slices.Sorted(maps.Keys(h.Classes)) {
		if slices.Contains(h.Classes[class], store) {
			return h.sweeper.Reclaim(ctx, store, segment.Class(class), key)
		}
	}
	return false, fmt.Errorf("reclaim %s: the bucket %s is in no storage class", key, store.Name())
}

func (h cleanerHost) DeleteStrays(ctx context.Context, chain segment.Chain) error {
	r, err := h.trimmer.Strays(ctx, chain)
	h.ledger.count(cleanDuty, "strays deleted", r.Deleted)
	return err
}

func (h cleanerHost) MirrorKeys(ctx context.Context) ([]string, error) {
	ids, err := h.storedKeys(ctx)
	return keyObjects(ids), err
}

func (h cleanerHost) ExpireMirrorKeys(ctx context.Context, keys []string) ([]string, error) {
	grace, err := h.readGrace(ctx)
	if err != nil {
		return nil, err
	}
	ids := make([]mirrortable.KeyID, len(keys))
	for i, key := range keys {
		ids[i], _ = mirror.KeyOfObject(key) // MirrorKeys has returned it
	}
	held, err := h.hastenKeys(ctx, ids, grace)
	return keyObjects(held), err
}

func (h cleanerHost) CheckClocks(ctx context.Context) error {
	err := h.guard.still(ctx)
	if errors.Is(err, errHeld) {
		return fmt.Errorf("%w: %w", oldcopies.ErrHeld, err)
	}
	return err
}

func (h cleanerHost) ExpireSlots(ctx context.Context, rows map[segment.Chain][]segment.Seq, urgent bool) error {
	spans := map[segment.Chain][]deadSpan{}
	for c, seqs := range rows {
		for _, seq := range seqs {
			spans[c] = append(spans[c], deadSpan{last: seq})
		}
	}
	_, err := h.recordSlots(ctx, spans, deadFinding{purge: urgent})
	return err
}

func (h cleanerHost) ExpireObject(ctx context.Context, key string, deadBytes int64, urgent bool) error {
	return h.recordDead(ctx, key, deadFinding{atLeast: max(deadBytes, unmeasured), purge: urgent})
}

func (h cleanerHost) FirstSlots() func(context.Context, segment.Chain) (segment.Seq, error) {
	return h.newFirstSlots().firstSlot
}

func (h cleanerHost) Count(name string, n int) { h.ledger.count(cleanDuty, name, n) }

func (h cleanerHost) CountCleaned(reason cleaner.Reason) {
	h.ledger.outcome(cleanDuty, string(reason), false)
}

func (h cleanerHost) CountKept(reason string) { h.ledger.keep(cleanDuty, reason, 1) }

func (h cleanerHost) SetError(item string, err error) {
	if err == nil {
		h.clear(cleaner.Duty, item)
		return
	}
	h.fail(cleaner.Duty, item, err)
}

func (h cleanerHost) CheckForLoss(ctx context.Context, failure error) {
	h.alarm(ctx, cleaner.Duty, failure)
}
