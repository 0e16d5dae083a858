package reap

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// wasMissing reports whether a rebuild found no object for a slot. If there is one now, an
// operator may have put it back, so it is left to Strays, which examines it first.
func wasMissing(s *catalog.SlotRow) bool { return s.Void && s.Bytes == 0 }

// isSkipped reports whether the cursor passes one of a plan's slots without deleting it.
func isSkipped(plan *catalog.TrimPlan, i int) bool {
	_, kept := slices.BinarySearch(plan.Kept, plan.Slots[i].ID)
	return kept || wasMissing(&plan.Slots[i])
}

// storedKeys returns the keys to delete for a right and the plan that it was made from.
func storedKeys(right slotRight, plan *catalog.TrimPlan) (keys []string) {
	for i, key := range right.keys() {
		if !isSkipped(plan, i) {
			keys = append(keys, key)
		}
	}
	return keys
}

// excludeKept removes the slots from look that their own trim-check deletes.
func (t *Trimmer) excludeKept(ctx context.Context, at place, look *strayLook) error {
	if len(look.seen) == 0 {
		return nil
	}
	plan, err := t.cat.DueSlots(ctx, at.chain, trimBatch)
	for _, id := range plan.Kept {
		if key := segment.SlotKey(at.chain, id); look.seen[key] {
			look.keep(key)
		}
	}
	return err
}

// keepAfterRebuild counts every slot as young for one grace after a rebuild, which can move the
// trimmed position past slots that the previous catalog's refs still named.
func (t *Trimmer) keepAfterRebuild(ctx context.Context, look *strayLook) error {
	if len(look.seen) == 0 || !look.row.Closed { // a rebuild closes every chain
		return nil
	}
	// A rebuild stores its generation before it ends, and the first auditor its session afterwards.
	for _, key := range []string{statetable.Generation, statetable.Session} {
		record, err := t.cat.GetState(ctx, key)
		if errors.Is(err, catalog.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		if record.Updated.After(look.old) {
			look.report.Young += len(look.seen)
			clear(look.seen)
			return nil
		}
	}
	return nil
}

// keepRestored removes the slots from look that have seqs of rows that a rebuild did not find.
func (t *Trimmer) keepRestored(ctx context.Context, at place, look *strayLook) error {
	if len(look.seen) == 0 || !look.row.Closed { // a rebuild closes every chain
		return nil
	}
	wanted, err := lostrows.FindWanted(ctx, t.cat, at.chain)
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(look.seen)) {
		keep, err := wanted.MayBeIn(ctx, at.set, key)
		if err != nil {
			return err
		}
		if keep {
			look.keep(key)
		}
	}
	return nil
}

func (look *strayLook) keep(key string) {
	delete(look.seen, key)
	look.report.Kept++
}
