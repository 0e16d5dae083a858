package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/segment"
)

// checkPrimaries compares the given buckets with those of each class's newest epoch, before
// anything is written. Buckets under names that the epoch does not list are taken to have moved.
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
		return fmt.Errorf("%w: the primary bucket of class %s is %s; list it first in --store", check.ErrNotMine, class, recorded[0])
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
	r.promoted, r.notes = append(r.promoted, class), append(r.notes, promotionNote(class, recorded[0], given[0]))
	return nil
}

func (r *run) noteOmittedReplicas(class segment.Class, recorded []string) {
	given := r.bucketNames(class)
	if len(given) >= len(recorded) {
		return
	}
	for _, name := range recorded[1:] {
		if !slices.Contains(given, name) {
			r.note("The replica %s of class %s is not in --store. Slots that only it holds are not recovered, and the new epoch does not list it.", name, class)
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
