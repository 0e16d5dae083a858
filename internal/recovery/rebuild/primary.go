package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// checkPrimaries compares the given buckets with those of each class's newest epoch, before
// anything is written. Buckets under names that the epoch does not list have moved.
func (r *run) checkPrimaries(ctx context.Context) error {
	for _, b := range r.buckets {
		if !b.primary || len(r.Classes[string(b.class)]) == 1 && b.beganAsPrimary(ctx) {
			continue
		}
		recorded, err := r.recordedBuckets(ctx, b.class)
		if err != nil {
			return err
		}
		if err := cmp.Or(r.checkOrder(b.class, recorded), r.checkPromotion(b.class, recorded)); err != nil {
			return err
		}
		if len(recorded) > 1 && !slices.Contains(recorded, b.Name()) {
			if err := r.checkMoved(ctx, b, recorded); err != nil {
				return err
			}
		}
	}
	return nil
}

// beganAsPrimary spares most deployments a second listing. If it fails, that listing decides.
func (b *bucket) beganAsPrimary(ctx context.Context) bool {
	t, _, err := readRecord(ctx, b.Store, segment.TopologyKey(1), segment.DecodeTopology)
	return err == nil && slices.Index(t.Buckets, b.Name()) == 0
}

// recordedBuckets returns the buckets in the newest valid epoch record of a class, primary first.
func (r *run) recordedBuckets(ctx context.Context, class segment.Class) (names []string, _ error) {
	var newest segment.Epoch
	resumed := r.PrimaryLost && r.unfinishedFrom < r.generation
	for _, store := range r.Classes[string(class)] {
		var keys []string
		for info, err := range store.ListSorted(ctx, segment.TopologyPrefix) {
			if err != nil {
				return nil, fmt.Errorf("list %s: %w", store.Name(), err)
			}
			if k, err := segment.ParseKey(info.Key); err == nil && k.Chain.Epoch > newest {
				keys = append(keys, info.Key)
			}
		}
		for _, key := range slices.Backward(keys) {
			t, _, err := readRecord(ctx, store, key, segment.DecodeTopology)
			if err == nil && resumed && slices.Index(t.Buckets, r.Classes[string(class)].First().Name()) == 0 {
				continue // the interrupted rebuild may have written it
			}
			if err == nil {
				newest, names = t.Epoch, t.Buckets
				break
			}
			if !isDamage(err) {
				return nil, err
			}
		}
	}
	return names, nil
}

func (r *run) checkOrder(class segment.Class, recorded []string) error {
	if len(recorded) > 0 && slices.Index(r.bucketNames(class), recorded[0]) > 0 {
		return primaryNotFirst(class, recorded[0])
	}
	return nil
}

// checkPromotion refuses a replica in place of the primary, unless that is declared lost.
func (r *run) checkPromotion(class segment.Class, recorded []string) error {
	given := r.bucketNames(class)
	if slices.Index(recorded, given[0]) < 1 || slices.Contains(given, recorded[0]) {
		return nil
	}
	if !r.PrimaryLost {
		return fmt.Errorf("%w: %s is a replica in class %s, and the primary is %s; list that first in --store, or pass --primary-lost if it is permanently lost (see docs/recovery.md)",
			check.ErrNotMine, given[0], class, recorded[0])
	}
	r.promoted[class] = promotionNote(class, recorded[0], given[0])
	return nil
}

// checkMoved finds the primary of a set by its contents, because the first bucket has a new name.
func (r *run) checkMoved(ctx context.Context, first *bucket, recorded []string) error {
	var primary *bucket
	found := 0 // not counting empty replacements
	for _, b := range r.buckets {
		if b.class != first.class {
			continue
		}
		if b.etag != "" {
			found++
		}
		if primary != nil {
			continue
		}
		if is, err := b.hasPrimaryObjects(ctx); err != nil {
			return err
		} else if is {
			primary = b
		}
	}
	switch {
	case primary != nil && primary != first:
		return primaryNotFirst(first.class, primary.Name())
	case r.PrimaryLost: // an interrupted rebuild may have written such objects to the replica
		r.promoted[first.class] = promotionNote(first.class, recorded[0], first.Name())
	case primary == nil && found < len(recorded): // with all of them found, any can be the primary
		return fmt.Errorf("%w: %s may be a replica in class %s, whose primary was %s; list all buckets in --store with the primary first, or pass --primary-lost if it is permanently lost (see docs/recovery.md)",
			check.ErrNotMine, first.Name(), first.class, recorded[0])
	}
	return nil
}

// hasPrimaryObjects reports whether the bucket has any object that is never written to a replica.
func (b *bucket) hasPrimaryObjects(ctx context.Context) (bool, error) {
	for _, prefix := range []string{segment.WitnessKey(), segment.JournalPrefix, segment.RWPrefix, segment.TrimsPrefix, segment.ObjPrefix, segment.PackPrefix} {
		for _, err := range b.List(ctx, prefix, "") {
			if err != nil {
				return false, fmt.Errorf("list %s: %w", b.Name(), err)
			}
			return true, nil
		}
	}
	return false, nil
}

func primaryNotFirst(class segment.Class, primary string) error {
	return fmt.Errorf("%w: the primary bucket of class %s is %s; list it first in --store", check.ErrNotMine, class, primary)
}

func (r *run) noteOmittedReplicas(class segment.Class, recorded []string) {
	given := r.bucketNames(class)
	if len(given) >= len(recorded) || r.fromBackup { // a restore merges the replicas
		return
	}
	for _, name := range recorded[1:] {
		if !slices.Contains(given, name) {
			r.note("The replica %s of class %s is not in --store. Slots that only it holds are not recovered. It is no longer used, and deleted rows are not removed from it.", name, class)
		}
	}
}

func promotionNote(class segment.Class, primary, replica string) string {
	note := fmt.Sprintf("The replica %s replaces the lost primary %s of class %s. Completeness is unverified: a replica may lack the newest slots.", replica, primary, class)
	if class != segment.ClassStandard {
		return note
	}
	return note + " It has no compacted objects and no recovery journal, so rows whose slots were deleted are gone, even if they are not listed here." +
		" Unless the previous catalog was readable, deleted rows that are still in slots return, and retention rules, stream cursors and accepted losses are gone."
}
