package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrPruned means that a prune deleted a snapshot after it was chosen. Readers may have no
// permission to write to the backup, so they cannot prevent that.
var ErrPruned = errors.New("the snapshot was pruned")

const suspendPrune = "suspend strandline backup prune (in the Helm chart, set backup.suspendPrune)"

// checkNotPruned must follow the reads that it covers. A prune removes a snapshot from the list before
// it deletes any object, so whatever a listed snapshot lacks is damage.
func (d *Destination) checkNotPruned(ctx context.Context, id string) error {
	entries, err := d.restorable(ctx)
	if err != nil {
		return fmt.Errorf("check that snapshot %s still exists: %w", id, err)
	}
	if !wasPruned(entries, id) {
		return nil
	}
	return fmt.Errorf("%w: %s no longer has %s; %s, and choose another snapshot from strandline backup list", ErrPruned, d.Store.Name(), id, suspendPrune)
}

// wasPruned needs a later snapshot as evidence, because a prune always keeps the newest.
func wasPruned(restorable []Entry, id string) bool {
	i, listed := slices.BinarySearchFunc(restorable, id, func(e Entry, id string) int { return strings.Compare(e.ID, id) })
	return !listed && i < len(restorable)
}

// ExplainFailure replaces the error of a read from a snapshot with ErrPruned if a prune has deleted it.
// It returns ErrDamaged only after it has ruled that out.
func (d *Destination) ExplainFailure(ctx context.Context, id string, failure error) error {
	if failure == nil || errors.Is(failure, ErrPruned) {
		return failure
	}
	err := d.checkNotPruned(ctx, id)
	unconfirmedDamage := err != nil && errors.Is(failure, ErrDamaged)
	if errors.Is(err, ErrPruned) || unconfirmedDamage {
		return err
	}
	return failure
}

// PruneAdvice tells the user how to keep a snapshot during a long read.
func (d *Destination) PruneAdvice(ctx context.Context, id string) string {
	risk := "A prune can delete a snapshot that is in use."
	entries, err := d.restorable(ctx)
	if err == nil && nextPruneThins(entries, id) {
		risk = "The next prune will delete this snapshot, because it keeps only one per hour at this age."
	}
	return fmt.Sprintf("%s Until this command ends, %s.", risk, suspendPrune)
}

// nextPruneThins reports whether a prune would delete a snapshot whatever its PruneOptions.Keep is.
func nextPruneThins(restorable []Entry, id string) bool {
	if len(restorable) == 0 {
		return false
	}
	newest := restorable[len(restorable)-1].Began
	plan := prunePolicy{newest: newest}.plan(restorable, nil)
	return slices.ContainsFunc(slices.Concat(plan.bases, plan.deleted), func(e Entry) bool { return e.ID == id })
}

// explainFailure reports a prune instead of an error whose advice is to continue with the same snapshot.
func (r *restore) explainFailure(ctx context.Context, failure error) error {
	chosen := r.record.Version == restoreRecordVersion && r.record.Snapshot.ID != ""
	if !chosen {
		return failure
	}
	if err := r.readStage(ctx); err != nil || r.stage != stageCopying {
		return failure // a finished copy no longer needs the backup
	}
	err := r.from.ExplainFailure(ctx, r.record.Snapshot.ID, failure)
	started := r.recordETag != ""
	if !started || !errors.Is(err, ErrPruned) {
		return err
	}
	return fmt.Errorf("%w\nThe unfinished copy cannot be continued from this backup. Restore into an empty prefix or a new --dir, or first delete everything under %s. The catalog is unchanged",
		err, strings.Join(r.record.bucketURLs(), " and "))
}
