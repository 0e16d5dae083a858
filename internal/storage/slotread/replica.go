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

// replicaPatience bounds how long the search for a condemned or replaced slot can delay a takeover.
const replicaPatience = 2 * time.Second

// openSlot reads a slot's footer from the first bucket that has the slot.
func openSlot(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, id segment.ID) *slotProducers {
	slot, err := absorb.Read(ctx, b, row.Chain, id)
	if errors.Is(err, objstore.ErrNotFound) {
		return findCopy(ctx, b, row, id)
	}
	if err != nil {
		return &slotProducers{err: err}
	}
	return &slotProducers{store: b.Set.First(), slot: slot}
}

// readAnyCopy is read, but starts again in a replica if the slot has vanished since it was opened.
func (p *slotProducers) readAnyCopy(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) error {
	if err := p.read(ctx); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	copied := findCopy(ctx, b, row, p.slot.Footer.Slot.ID)
	if copied.err != nil {
		return copied.err
	}
	if copied.slot.Footer.Slot.UUID != p.slot.Footer.Slot.UUID {
		return objstore.ErrNotFound
	}
	p.store, p.slot = copied.store, copied.slot
	return p.read(ctx)
}

// findCopy opens a replica's copy of a slot that the first bucket lacks. An unreachable replica
// is an error, because it may have the only record of the slot's producers.
//
// Condemned slots are the exception. They are routinely missing from the first bucket while a
// replica is down, and their producers were saved before the deletion.
func findCopy(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, id segment.ID) *slotProducers {
	condemned := id < row.Condemned
	if condemned {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, replicaPatience)
		defer cancel()
	}
	missing := &slotProducers{err: objstore.ErrNotFound}
	for _, replica := range b.Set[1:] {
		slot, err := absorb.Read(ctx, absorb.Bucket{Set: objstore.Set{replica}, Class: b.Class}, row.Chain, id)
		if err == nil {
			return &slotProducers{store: replica, slot: slot}
		}
		if !condemned && !isDamage(err) {
			missing.err = fmt.Errorf("a slot is missing from the first bucket; restore access to its copy in %s: %w", replica.Name(), err)
		}
	}
	return missing
}

// findReplaced opens a replica's copy of the wanted segment if p holds another one. That happens
// when a delayed upload takes the key of a lost slot. It returns nil if there is no such copy.
//
// BUG: an unreachable replica counts as having no copy. A void slot looks the same from here, and
// must not make a takeover wait for a replica.
func (p *slotProducers) findReplaced(ctx context.Context, b absorb.Bucket, want segment.UUID) *slotProducers {
	if p.slot.Footer == nil || p.slot.Footer.Slot.UUID == want {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, replicaPatience)
	defer cancel()
	found := p.slot.Footer.Slot
	for _, replica := range b.Set[1:] {
		slot, err := absorb.Read(ctx, absorb.Bucket{Set: objstore.Set{replica}, Class: b.Class}, found.Chain, found.ID)
		if err == nil && slot.Footer.Slot.UUID == want {
			return &slotProducers{store: replica, slot: slot, last: make(map[string]producerAt)}
		}
	}
	return nil
}

// beforeDeletion returns the row for reading producers in order to save them. That needs the
// condemned slots too, so findCopy must make no exception for them.
func beforeDeletion(row catalog.ChainRow) catalog.ChainRow {
	row.Condemned = row.Trimmed
	return row
}
