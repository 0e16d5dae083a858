package journal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// Arm records a slot before it is kept. Once the chain's head has passed the slot, a rebuild
// could not otherwise tell it from a deleted one.
func (c *recording) Arm(ctx context.Context, d catalog.Duty, id string, class segment.Class, in time.Duration) error {
	slot, keeps := lostrows.KeptBy(d, id)
	if !keeps {
		return c.j.cat.Arm(ctx, d, id, class, in)
	}
	if kept, err := lostrows.IsKept(ctx, c.j.cat, id); err != nil || kept {
		return err
	}
	err := c.j.write(ctx, false, func(e *entry) error {
		row, err := e.addKept(ctx, slot)
		if err != nil || row.Void {
			return err
		}
		return e.addRange(ctx, Range{row.Chain, row.First, row.Next})
	})
	if err != nil {
		return fmt.Errorf("write the recovery journal: %w", err)
	}
	return c.j.cat.Arm(ctx, d, id, class, in)
}

func (e *entry) addAllKept(ctx context.Context) error {
	kept, err := lostrows.ListKept(ctx, e.cat, segment.SegPrefix)
	for i := 0; err == nil && i < len(kept); i++ {
		_, err = e.addKept(ctx, kept[i])
	}
	return err
}

func (e *entry) addKept(ctx context.Context, slot segment.Key) (catalog.SlotRow, error) {
	row, _, err := lostrows.RowOf(ctx, e.cat, slot)
	if err != nil {
		return row, err
	}
	row.Chain, row.ID = slot.Chain, slot.ID // also if the catalog has no row
	kept := KeptSlot{SlotRow: row}
	if row.Void {
		_, err := e.cat.Marker(ctx, catalog.DutySettle, catalog.SettleID(slot.Chain, slot.ID))
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return row, err
		}
		kept.Parked = err == nil
	}
	e.record.Kept = append(e.record.Kept, kept)
	e.size += 2 * itemBytes
	return row, nil
}

// KeptSlot is a slot that its chain's cursors pass without deleting it.
type KeptSlot struct {
	catalog.SlotRow
	Parked bool `json:"parked,omitempty"` // it is void, and waits for accept-loss
}
