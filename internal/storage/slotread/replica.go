package slotread

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/absorb"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// replicaPatience bounds how long the search for a condemned slot can delay a takeover.
const replicaPatience = 2 * time.Second

// link is how a chain's row, or a slot, names the segment before it. The UUID is not enough,
// because a takeover can publish the mirrored part of a segment that its writer uploads whole.
type link struct {
	uuid segment.UUID
	next segment.Seq
}

func (l link) names(s *segment.Slot) bool { return s.UUID == l.uuid && s.Next == l.next }

func (p *slotProducers) holds(l link) bool {
	return p.slot.Footer != nil && l.names(p.slot.Footer.Slot)
}

func (p *slotProducers) previous() link {
	return link{p.slot.Footer.Slot.Prev, p.slot.Footer.Slot.Base}
}

// openSlot reads a slot's footer from the first bucket that has the slot.
func openSlot(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, id segment.ID) *slotProducers {
	slot, err := absorb.Read(ctx, b, row.Chain, id)
	if errors.Is(err, objstore.ErrNotFound) {
		return findCopy(ctx, b, row, id, func(*segment.Slot) bool { return true })
	}
	if err != nil {
		return &slotProducers{id: id, err: err}
	}
	return &slotProducers{id: id, store: b.Set.First(), slot: slot}
}

// readAnyCopy is read, but starts again in a replica if the slot is corrupt, or was lost or
// replaced after it was opened.
func (p *slotProducers) readAnyCopy(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) error {
	err := p.read(ctx)
	if !isDamage(err) {
		return err
	}
	opened := link{p.slot.Footer.Slot.UUID, p.slot.Footer.Slot.Next}
	copied := findCopy(ctx, b, row, p.id, opened.names)
	if errors.Is(copied.err, objstore.ErrNotFound) {
		return err
	}
	if copied.err != nil {
		return copied.err
	}
	p.store, p.slot = copied.store, copied.slot
	return p.read(ctx)
}

// findCopy opens a replica's copy of a slot that the first bucket lacks. An unreachable replica
// is an error, because it may have the only record of the slot's producers.
//
// Condemned slots are the exception. They are routinely missing from the first bucket while a
// replica is down, and their producers were saved before the deletion.
func findCopy(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, id segment.ID, wanted func(*segment.Slot) bool) *slotProducers {
	condemned := id < row.Condemned
	if condemned {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, replicaPatience)
		defer cancel()
	}
	missing := &slotProducers{id: id, err: objstore.ErrNotFound}
	for _, replica := range b.Set[1:] {
		slot, err := absorb.Read(ctx, absorb.Bucket{Set: objstore.Set{replica}, Class: b.Class}, row.Chain, id)
		if err == nil && wanted(slot.Footer.Slot) {
			return &slotProducers{id: id, store: replica, slot: slot}
		}
		if err != nil && !condemned && !isDamage(err) {
			missing.err = fmt.Errorf("a slot is missing or corrupt in the first bucket; restore access to its copy in %s: %w", replica.Name(), err)
		}
	}
	return missing
}

// history is where a chain's slots are registered and stored.
type history struct {
	catalog catalog.SlotPager
	bucket  absorb.Bucket
	row     catalog.ChainRow
}

// resolve returns p, unless p is corrupt or another segment, and the wanted one belongs at its
// position. Then it returns a replica's copy, or the error that prevents the search for one.
//
// A delayed upload can take the key of a lost slot. Only the catalog can tell that from a void
// slot, which must not make a takeover wait for a replica.
func (h *history) resolve(ctx context.Context, p *slotProducers, want link) *slotProducers {
	exists := p.slot.Footer != nil || segment.IsStructural(p.err)
	if !exists || p.holds(want) || len(h.bucket.Set) == 1 {
		return p
	}
	rows, err := h.catalog.Slots(ctx, h.row.Chain, p.id, 1)
	if err != nil {
		return &slotProducers{id: p.id, err: fmt.Errorf("look up slot %d of chain %s: %w", p.id, h.row.Chain, err)}
	}
	if len(rows) > 0 && rows[0].ID == p.id {
		if rows[0].Void || rows[0].UUID != want.uuid {
			return p
		}
	}
	copied := findCopy(ctx, h.bucket, h.row, p.id, want.names)
	if errors.Is(copied.err, objstore.ErrNotFound) {
		return p
	}
	return copied
}

// beforeDeletion returns the row for reading producers in order to save them. That needs the
// condemned slots too, so findCopy must make no exception for them.
func beforeDeletion(row catalog.ChainRow) catalog.ChainRow {
	row.Condemned = row.Trimmed
	return row
}
