package snapshot

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/mirror"
)

// ExpectMirrorKeys takes the MirrorKeys of an earlier snapshot. Later rounds request those that a listing lacks by name.
func (s *Source) ExpectMirrorKeys(keys []string) { s.mirrorKeys = keys }

// findMirrored precedes the listings of rows, so that those have all rows of a key that is proven or deleted.
func (r *round) findMirrored(ctx context.Context) error {
	stored := map[string]time.Time{}
	for info, err := range r.stores[0].List(ctx, mirror.KeyPrefix, "") {
		if err != nil {
			return fmt.Errorf("list %s: %w", r.stores[0].Name(), err)
		}
		stored[info.Key] = info.Modified
	}
	isListed := func(key string) bool {
		_, listed := stored[key]
		return listed
	}
	omitted, err := r.searched(0).Lookup(ctx, slices.DeleteFunc(slices.Clone(r.mirrorKeys), isListed))
	if err != nil {
		return err
	}
	for _, info := range omitted {
		stored[info.Key] = info.Modified
	}
	r.taken.MirrorKeys = mirror.UnprovenObjects(slices.Collect(maps.Keys(stored)))
	slices.Sort(r.taken.MirrorKeys)
	for _, key := range r.taken.MirrorKeys {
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
