package snapshot

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/state/mirror"
)

// findMirrored precedes the listings of rows, so that those have all rows of a key that is proven or deleted.
func (r *round) findMirrored(ctx context.Context) error {
	var keys []string
	stored := map[string]time.Time{}
	for info, err := range r.stores[0].List(ctx, mirror.KeyPrefix, "") {
		if err != nil {
			return fmt.Errorf("list %s: %w", r.stores[0].Name(), err)
		}
		keys, stored[info.Key] = append(keys, info.Key), info.Modified
	}
	for _, key := range mirror.UnprovenObjects(keys) {
		if since := &r.taken.MirroredSince; since.IsZero() || stored[key].Before(*since) {
			*since = stored[key]
		}
	}
	return nil
}

// CompleteUntil returns the moment before which the snapshot has every row that the bucket or the mirror
// had acknowledged. published is such a moment according to the rows themselves, or zero.
//
// The bucket cannot tell an idle writer from a dead one whose rows wait in the mirror. But a writer stores
// a key before it mirrors a row, and that key stays until the row is published.
func (s *Snapshot) CompleteUntil(published time.Time) time.Time {
	moment := s.MirroredSince
	if published.After(moment) {
		moment = published
	}
	if s.MirroredSince.IsZero() || moment.After(s.Began) {
		moment = s.Began
	}
	return moment.UTC()
}
