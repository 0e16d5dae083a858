package auditor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/retries"
)

// inBackoff returns one error for each of this auditor's duties that has failed tasks awaiting a
// retry. They cannot be retried early, because their due times also enforce the graces.
func (a *Auditor) inBackoff(ctx context.Context) error {
	debts, err := a.Catalog.Debts(ctx)
	if err != nil {
		return err
	}
	errs := []error{a.unsettled(&debts)}
	for _, duty := range a.awaited() {
		if debts.Markers[duty].Attempts == 0 {
			continue
		}
		var failed int
		var next catalog.Marker
		if err := a.markersOf(ctx, duty, func(m catalog.Marker) {
			if m.Attempts == 0 || !retries.IsFailure(m.LastError) || !m.Due.After(debts.Now) {
				return
			}
			if a.alreadyDeleted(ctx, m) {
				return
			}
			if failed++; failed == 1 || m.Due.Before(next.Due) {
				next = m
			}
		}); err != nil {
			return err
		}
		if failed > 0 {
			errs = append(errs, fmt.Errorf("%s has failed tasks in backoff (%d); fix the cause and run again after %s: %s",
				duty, failed, next.Due.UTC().Format(time.RFC3339), next.LastError))
		}
	}
	return errors.Join(errs...)
}

// unsettled returns the last failure to settle while any slot awaits its retry. A run that has
// outlasted its pause of the chain finds nothing due there, which is no success.
func (a *Auditor) unsettled(debts *catalog.Debts) error {
	if debts.Markers[catalog.DutySettle].Attempts == 0 {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.settleFailure
}

// alreadyDeleted reports whether an orphan task only awaits the daily check of a deleted key.
// If 0.4.0 or older deleted the key, the task still has the error of an earlier attempt.
func (a *Auditor) alreadyDeleted(ctx context.Context, m catalog.Marker) bool {
	if m.Duty != catalog.DutyOrphan {
		return false
	}
	intent, err := a.Catalog.Intent(ctx, m.ID)
	return err == nil && intent.State == catalog.IntentBurned
}
