package backup

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/objstore"
)

// lastPruneKey is stored again by each prune that finishes, in the only prefix that a prune may write.
// The oldest snapshot's age would not show a prune that deletes manifests and then fails on their objects.
const lastPruneKey = expiredPrefix + "last-prune"

// recordSuccess can crash between its requests, which only makes the next prune seem overdue.
func (p *prune) recordSuccess(ctx context.Context) error {
	if p.DryRun {
		return nil
	}
	if err := deleteKeys(ctx, p.from.Store, []string{lastPruneKey}); err != nil {
		return err
	}
	return putUnlessExists(ctx, p.from.Store, lastPruneKey, []byte("The last prune finished when this object was stored.\n"))
}

// lastPrune returns the new value of RunStats.LastPrune. A failure leaves the old one, so that the alert still fires.
func (r *Runner) lastPrune(ctx context.Context) time.Time {
	info, err := r.opts.To.Head(ctx, lastPruneKey)
	if err == nil {
		return info.Modified
	}
	if !errors.Is(err, objstore.ErrNotFound) && ctx.Err() == nil {
		r.opts.Log.WarnContext(ctx, "cannot read the time of the last prune", "error", err)
	}
	known := r.Stats().LastPrune
	if !known.IsZero() {
		return known
	}
	entries, err := r.to.Entries(ctx)
	if err != nil || len(entries) == 0 {
		return time.Time{} // the next round tries again
	}
	return entries[0].Began
}
