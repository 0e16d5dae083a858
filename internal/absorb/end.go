package absorb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// replicaPatience bounds how long an unreachable replica bucket can delay a takeover.
const replicaPatience = 2 * time.Second

// pastEnd is called by an owner that found no slot at the chain's end and is about to write there.
// The slot may have been lost from the first bucket. It reports whether to read the end again.
func pastEnd(ctx context.Context, cat Catalog, b Bucket, row catalog.ChainRow) (bool, error) {
	key := segment.SlotKey(row.Chain, row.AbsorbedEnd)
	if replica := replicaWith(ctx, b, key); replica != nil {
		if _, _, err := copyTo(ctx, replica, b.Set.First(), key); err != nil {
			return false, fmt.Errorf("restore %s from %s: %w", key, replica.Name(), err)
		}
		return true, nil
	}
	after, err := Read(ctx, b, row.Chain, row.AbsorbedEnd+1)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrStructural) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	// An owner without the catalog may have stored both slots since the first was found missing.
	if _, err := b.Set.First().Head(ctx, key); !errors.Is(err, objstore.ErrNotFound) {
		return err == nil, err
	}
	now, err := cat.Chain(ctx, row.Chain)
	if err != nil || now.AbsorbedEnd != row.AbsorbedEnd {
		return err == nil, err
	}
	return false, witness.Stale("it ends chain %s before %s, which is missing, but the bucket has %s", row.Chain, key, after.Key)
}

// replicaWith returns nil if no replica that responds has the key.
func replicaWith(ctx context.Context, b Bucket, key string) (found *objstore.Store) {
	optional := objread.Optional{Patience: replicaPatience}
	responding := slices.DeleteFunc(slices.Clone(b.others()), b.Owed.behind)
	err := objread.Any(ctx, responding, func(replica *objstore.Store) error {
		found = replica
		return optional.Read(ctx, replica, func(ctx context.Context) error {
			_, err := replica.Head(ctx, key)
			return err
		})
	})
	if err != nil {
		return nil
	}
	return found
}

// refuseVoidBeforeRows fails if the next slot has rows and builds on a corrupt one. Both may have been acknowledged
// during a catalog outage, and a void would leave no way to register the later ones.
func refuseVoidBeforeRows(ctx context.Context, b Bucket, row *catalog.ChainRow, f *Finding) error {
	if !segment.IsStructural(f.Err) {
		return nil
	}
	after, err := Read(ctx, b, f.Chain, f.ID+1)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrStructural) {
		return nil
	}
	if err != nil {
		return err
	}
	if slot := after.Footer.Slot; slot.Prev == row.LastUUID || slot.Next == slot.Base {
		return nil
	}
	return &corruptTailError{corrupt: f.Key, next: after.Key}
}

// corruptTailError matches catalog.ErrRolledBack, because only a rebuild gets past it.
type corruptTailError struct{ corrupt, next string }

func (e *corruptTailError) Error() string {
	return fmt.Sprintf("the uploaded segment %s is corrupt, and %s builds on it, so neither can be registered; restore the first from a replica or an earlier version, or stop all processes and run `strandline rebuild` (see docs/recovery.md)",
		e.corrupt, e.next)
}

func (*corruptTailError) Unwrap() error { return catalog.ErrRolledBack }

// refuseVoid fails for a valid slot with rows. Its writer saw a different predecessor
// registered, so the catalog has lost commits and the rows may have been acknowledged.
func refuseVoid(f *Finding) error {
	var guard *GuardError
	if errors.As(f.Err, &guard) && f.Footer.Slot.Next > f.Footer.Slot.Base {
		return witness.Stale("%s holds rows but does not continue the chain (%v)", f.Key, guard)
	}
	return nil
}
