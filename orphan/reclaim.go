package orphan

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Reclaim is a sweep of one compacted object that must leave the buckets soon, and that no ref or
// reap-check names. It schedules a reap-check, which waits a read grace before it deletes. It reports
// false if the object stays because it may be the only copy of live rows.
func (s *Sweeper) Reclaim(ctx context.Context, store *objstore.Store, class segment.Class, key string) (scheduled bool, _ error) {
	intent, err := s.cat.Intent(ctx, key)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return false, err
	}
	// An upload that arrives after its key was burned would otherwise stay until the key's last check.
	if ownedByJob := err == nil && intent.State != catalog.IntentBurned; ownedByJob {
		return true, nil
	}
	chains, err := s.chains(ctx)
	if err != nil {
		return false, err
	}
	only, err := s.onlyCopy(ctx, store, key, view{chains: chains})
	if err != nil {
		return false, err
	}
	if only {
		return false, nil
	}
	return true, s.cat.Arm(ctx, catalog.DutyReapCheck, key, class, 0)
}
