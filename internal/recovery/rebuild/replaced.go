package rebuild

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// chooseLinkedCopies prefers the copy of a slot that a later slot or the chain's recorded end links to.
// Once a bucket has lost a slot, a delayed upload can store another valid segment under its key.
// An intact chain costs no request.
func (r *run) chooseLinkedCopies(ctx context.Context, c *chain) error {
	linked := map[link]bool{}
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(c.slots))) {
		if id < c.known.AbsorbedEnd {
			linked[link{c.known.LastUUID, c.known.NextSeq}] = true
		}
		o := c.slots[id]
		if o.slot == nil {
			continue
		}
		if len(linked) > 0 && !linked[link{o.slot.UUID, o.slot.Next}] {
			if err := r.useLinkedCopy(ctx, c, o, linked); err != nil {
				return err
			}
		}
		chosen := c.slots[id].slot
		linked[link{chosen.Prev, chosen.Base}] = true
	}
	return nil
}

// useLinkedCopy replaces o with another bucket's copy, if one is linked.
func (r *run) useLinkedCopy(ctx context.Context, c *chain, o *object, linked map[link]bool) error {
	err := objread.Any(ctx, o.copies[1:], func(store *objstore.Store) error {
		other := c.newSlot(o.slot.ID)
		other.copies = []*objstore.Store{store}
		if err := r.readObject(ctx, other); err != nil {
			return err
		}
		if other.slot == nil || !linked[link{other.slot.UUID, other.slot.Next}] {
			return objstore.ErrNotFound
		}
		r.damaged(o.key, fmt.Sprintf("in %s: it holds another segment; the copy in %s is used", o.copies[0].Name(), store.Name()))
		r.mu.Lock()
		c.slots[o.slot.ID], r.objects[o.key] = other, other
		r.mu.Unlock()
		return nil
	})
	if objread.IsLost(err) {
		return nil
	}
	return err
}

// replacesLostSlot reports whether o has taken the key of the slot that c.start names, which no
// bucket has. Otherwise o is void, and that slot was at a lower position. lowest locates each link.
func (c *chain) replacesLostSlot(o *object, lowest map[link]segment.ID) bool {
	s := o.slot
	closesChain := o.byRebuild && !c.hasWritersSlotAfter(s.ID)
	if closesChain || s.Base > c.start.next || c.descendsFromStart(s, lowest) {
		return false
	}
	leavesGap := s.Base < c.start.next
	continuesExistingSlot := lowest[link{s.Prev, s.Base}] != 0
	return leavesGap || continuesExistingSlot
}

// descendsFromStart reports whether the links from s lead back to the slot that c.start names.
func (c *chain) descendsFromStart(s *segment.Slot, lowest map[link]segment.ID) bool {
	for {
		prev := link{s.Prev, s.Base}
		if prev == c.start {
			return true
		}
		id := lowest[prev]
		if id == 0 || id >= s.ID {
			return false
		}
		s = c.slots[id].slot
	}
}
