package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/objstore"
)

// checkLifecycle refuses a destination whose rules delete or archive the backup's objects. No period
// is long enough, because new snapshots keep naming the first copy of an unchanged object.
func (r *Runner) checkLifecycle(ctx context.Context) error {
	to := r.opts.To
	ctx, cancel := context.WithTimeout(ctx, objstore.DefaultCallTimeout)
	defer cancel()
	settings, err := to.Driver().Settings(ctx)
	if err := r.checkDefect(ctx, settings.Defect); err != nil {
		return err
	}
	if err := cmp.Or(err, settings.Unknown["Expiry"]); err != nil {
		return r.tolerateUnreadRules(ctx, err, settings.Advice["Expiry"])
	}
	if rules, _ := settings.RulesTaking(canMatchBackupKey); rules != "" {
		return fmt.Errorf("%w: a lifecycle rule of %s deletes or archives the backup's objects (%s); remove it, or pass a prefix that it does not cover as --to",
			ErrWrongDestination, to.Name(), rules)
	}
	return nil
}

// checkDefect refuses a store with a known defect, but does not stop a backup that already exists there.
func (r *Runner) checkDefect(ctx context.Context, defect string) error {
	if defect == "" {
		return nil
	}
	if r.newest.ID == "" {
		return fmt.Errorf("%w: %s is unsafe: %s", ErrWrongDestination, r.opts.To.Name(), defect)
	}
	r.opts.Log.WarnContext(ctx, "the backup's destination is unsafe", "store", r.opts.To.Name(), "detail", defect)
	return nil
}

// tolerateUnreadRules fails only before the first snapshot, and only if a retry can help. Otherwise the
// backup continues, because stopping it would protect no data.
func (r *Runner) tolerateUnreadRules(ctx context.Context, cause error, advice string) error {
	unsupported := errors.Is(cause, objstore.ErrUnsupported)
	if unsupported && advice == "" {
		return nil // the store has no such rules
	}
	if r.newest.ID == "" && errors.Is(cause, objstore.ErrUnavailable) {
		return fmt.Errorf("read the lifecycle rules of %s: %w", r.opts.To.Name(), cause)
	}
	r.opts.Log.WarnContext(ctx, "cannot read the destination's lifecycle rules; check that none deletes or archives the backup's objects",
		"store", r.opts.To.Name(), "error", cause, "advice", cmp.Or(advice, "allow backup run to read them; see docs/guides/backup.md"))
	return nil
}

// canMatchBackupKey is the objstore.KeyMatcher of a destination.
func canMatchBackupKey(prefix, suffix string) bool {
	canBegin := slices.ContainsFunc([]string{ownerKey, DataPrefix, SnapshotsPrefix, expiredPrefix}, func(start string) bool {
		return strings.HasPrefix(start, prefix) || strings.HasPrefix(prefix, start)
	})
	endsInName := slices.ContainsFunc([]string{ownerKey, ".full", ".diff"}, func(end string) bool {
		return strings.HasSuffix(end, suffix) || strings.HasSuffix(suffix, end)
	})
	endsInHash := strings.Trim(suffix[max(0, len(suffix)-2*idRandomBytes):], "0123456789abcdef") == ""
	return canBegin && (endsInName || endsInHash)
}
