package snapshot

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// listSlotsAgain adds the slots that the journal's cuts, trims and row ranges need.
func (r *round) listSlotsAgain(ctx context.Context) error {
	listed, err := r.list(ctx, segment.SegPrefix)
	if err != nil {
		return err
	}
	r.earlySlots = union(r.earlySlots, r.lateSlots)
	r.lateSlots = without(listed, r.earlySlots)
	r.busy = r.busy || len(r.lateSlots) > 0 || len(listed) != len(r.earlySlots)
	if newestEpoch(r.lateSlots) > newestEpoch(r.earlySlots) {
		return unstable("an epoch got its first slots") // the listing may have passed the last ones of the previous epoch
	}
	return r.addSkippedSlots(ctx)
}

func newestEpoch(slots []Object) segment.Epoch {
	if len(slots) == 0 {
		return 0
	}
	return slots[len(slots)-1].Parsed().Chain.Epoch
}

// addSkippedSlots closes the holes of an unordered listing, which can show a new slot without its new predecessor.
func (r *round) addSkippedSlots(ctx context.Context) error {
	var skipped []Object
	for _, slot := range r.lateSlots {
		if !r.IsPrimary(slot.Bucket) {
			continue
		}
		key := slot.Parsed()
		for id := key.ID; id > 1; id-- {
			o := Object{Bucket: slot.Bucket, Key: segment.SlotKey(key.Chain, id-1)}
			if contains(r.earlySlots, o) || contains(r.lateSlots, o) {
				break
			}
			info, err := r.Store(o).Head(ctx, o.Key)
			if errors.Is(err, objstore.ErrNotFound) {
				break // it was written before its successor, so it has been deleted
			}
			if err != nil {
				return r.readError(o, err)
			}
			o.Size, o.ETag = info.Size, info.ETag
			skipped = append(skipped, o)
		}
	}
	r.lateSlots = union(r.lateSlots, skipped)
	return nil
}

func (r *round) readSlotFooter(ctx context.Context, o Object) (*segment.Footer, error) {
	tail, err := objread.Footer(ctx, r.Store(o), objread.Object{Key: o.Key, Identity: objread.StoredAt(o.Parsed())})
	if objread.IsDamaged(err) {
		return nil, unstable("the corrupt slot %s appeared", o.Key)
	}
	return tail.Footer, r.readError(o, err)
}
