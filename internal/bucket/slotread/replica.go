package slotread

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// replicaPatience bounds how long the search for a condemned slot can delay a takeover.
const replicaPatience = 2 * time.Second

// link is how a chain's row, or a slot, names the segment before it.
type link struct {
	uuid segment.UUID
	next segment.Seq
}

func (l link) identity() objread.Identity { return objread.Linked(l.uuid, l.next) }

func (p *slotProducers) holds(l link) bool {
	return p.slot.Footer != nil && l.identity().Check(p.slot.Footer) == nil
}

func (p *slotProducers) previous() link {
	return link{p.slot.Footer.Slot.Prev, p.slot.Footer.Slot.Base}
}

// openSlot reads a slot's footer from the first bucket that has the slot. It leaves a damaged one
// to resolve, because it may be void.
func openSlot(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, id segment.ID) *slotProducers {
	p := openCopy(ctx, b.Set.First(), row.Chain, id)
	if p.err == nil || objread.IsDamaged(p.err) {
		return p
	}
	return p.orOtherCopy(ctx, b, row, nil)
}

func openCopy(ctx context.Context, store *objstore.Store, chain segment.Chain, id segment.ID) *slotProducers {
	slot, err := absorb.Read(ctx, absorb.Bucket{Set: objstore.Set{store}}, chain, id)
	if err != nil {
		return &slotProducers{id: id, store: store, err: err}
	}
	return &slotProducers{id: id, store: store, slot: slot}
}

// readAnyCopy is read, but starts again in another bucket if the opened copy fails.
func (p *slotProducers) readAnyCopy(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) error {
	err := p.read(ctx)
	if err == nil {
		return nil
	}
	opened := objread.Linked(p.slot.Footer.Slot.UUID, p.slot.Footer.Slot.Next)
	othersErr := p.tryOtherCopies(ctx, b, row, func(other *slotProducers) error {
		if err := opened.Check(other.slot.Footer); err != nil {
			return err
		}
		p.store, p.slot = other.store, other.slot
		return p.read(ctx)
	})
	if objread.IsLost(othersErr) {
		return err
	}
	return othersErr
}

// orOtherCopy opens another bucket's copy of a slot. It returns p if none has the wanted one.
func (p *slotProducers) orOtherCopy(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, wanted objread.Identity) *slotProducers {
	var found *slotProducers
	err := p.tryOtherCopies(ctx, b, row, func(other *slotProducers) error {
		found = other
		return wanted.Check(other.slot.Footer)
	})
	if objread.IsLost(err) {
		return p
	}
	if err != nil {
		return &slotProducers{id: p.id, err: err}
	}
	return found
}

// tryOtherCopies opens the slot in each other bucket, until use accepts a copy.
//
// The replicas of a condemned slot are optional. It is routinely missing from the first bucket while
// a replica is down, and its producers were saved before the deletion.
func (p *slotProducers) tryOtherCopies(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, use func(*slotProducers) error) error {
	others := slices.DeleteFunc(slices.Clone(b.Set), func(s *objstore.Store) bool { return s == p.store })
	optional := objread.Optional{Patience: replicaPatience}
	return objread.Any(ctx, others, func(store *objstore.Store) (err error) {
		var other *slotProducers
		open := func(ctx context.Context) error {
			other = openCopy(ctx, store, row.Chain, p.id)
			return other.err
		}
		if p.id < row.Condemned && store != b.Set.First() {
			err = optional.Read(ctx, store, open)
		} else {
			err = open(ctx)
		}
		if err != nil {
			return fmt.Errorf("a slot cannot be read in %s; restore access to its copy in %s: %w", p.store.Name(), store.Name(), err)
		}
		return use(other)
	})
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
	exists := p.slot.Footer != nil || objread.IsDamaged(p.err)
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
	return p.orOtherCopy(ctx, h.bucket, h.row, want.identity())
}

// beforeDeletion returns the row for reading producers in order to save them. That needs the
// condemned slots too, so tryOtherCopies must make no exception for them.
func beforeDeletion(row catalog.ChainRow) catalog.ChainRow {
	row.Condemned = row.Trimmed
	return row
}
