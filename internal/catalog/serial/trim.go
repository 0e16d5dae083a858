package serial

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// namedRefsReported limits the refs that are reported as blocking a trim. One is enough to stop it.
const namedRefsReported = 100

// armTrimCheck arms a chain's trim-check, which is always due after one read grace.
func (t tx) armTrimCheck(chain segment.Chain) error {
	grace, err := t.readGrace()
	if err != nil {
		return err
	}
	return t.arm(catalog.DutyTrimCheck, catalog.ChainID(chain), "", grace)
}

// chainForDelete reads a chain for an operation that leads to deletes.
func (t tx) chainForDelete(op string, chain segment.Chain) (catalog.ChainRow, error) {
	if err := t.CheckKinds(op); err != nil {
		return catalog.ChainRow{}, err
	}
	return t.Chain(chain)
}

// AdvanceRewritten moves the rewritten cursor past the slots that nothing needs any more.
func (c *Catalog) AdvanceRewritten(ctx context.Context, chain segment.Chain, consumerHoldMax int64) (catalog.ChainRow, error) {
	return write(ctx, c, "AdvanceRewritten", func(t tx) (catalog.ChainRow, error) {
		row, err := t.Chain(chain)
		if err != nil {
			return row, err
		}
		in, err := t.rewrittenInput(row, consumerHoldMax)
		if err != nil {
			return row, err
		}
		to := catalog.NextRewritten(in)
		if to == row.Rewritten {
			return row, nil
		}
		row.Rewritten = to
		return row, t.PutChain(&row)
	})
}

// rewrittenInput finds the first slot that a ref, a settle marker or a consumer still needs.
func (t tx) rewrittenInput(row catalog.ChainRow, holdMax int64) (in catalog.RewrittenInput, err error) {
	in.Row, in.Release = row, holdMax == catalog.ReleaseSlots
	if in.Settle, err = t.Settles(row.Epoch); err != nil {
		return in, err
	}
	if !in.Settle {
		if in.Named, err = t.FirstNamedSlot(row.Chain, row.Rewritten, in.NamedThrough()); err != nil {
			return in, err
		}
	}
	if in.Earliest, err = t.FirstSlotWithMarker(row.Chain); err != nil {
		return in, err
	}
	if hold := in.Holds(holdMax); hold != nil {
		err = t.SlotsNewestFirst(row.Chain, row.Rewritten, func(s *catalog.SlotRow) bool { return hold.Take(&in, s) })
	}
	return in, err
}

// CondemnSlots marks slots for deletion, and restarts the trim-check one read grace from now.
func (c *Catalog) CondemnSlots(ctx context.Context, m catalog.MarkerRef, chain segment.Chain, expect, to segment.ID) (catalog.ChainRow, error) {
	if err := catalog.ValidateCondemnSlots(m, chain); err != nil {
		return catalog.ChainRow{}, err
	}
	return c.updateChain(ctx, "CondemnSlots", chain, func(t tx, row *catalog.ChainRow) (err error) {
		*row, err = catalog.CondemnRow(*row, catalog.Trimming{From: expect, To: to}, t.Now())
		if err != nil {
			return err
		}
		return t.restartAfterGrace("CondemnSlots", m, time.Time{})
	})
}

// DueSlots lists the condemned slots, and reports whether they may be deleted now.
func (c *Catalog) DueSlots(ctx context.Context, chain segment.Chain, limit int) (catalog.TrimPlan, error) {
	return read(ctx, c, "DueSlots", func(t tx) (catalog.TrimPlan, error) {
		row, err := t.chainForDelete("DueSlots", chain)
		if err != nil {
			return catalog.TrimPlan{}, err
		}
		grace, err := t.readGrace()
		if err != nil {
			return catalog.TrimPlan{}, err
		}
		p := catalog.TrimPlan{Now: t.Now(), Chain: row, Due: t.guards.SlotsDue(&row, grace, t.Now())}
		if p.Slots, err = t.Slots(chain, row.Trimmed, row.Condemned, catalog.PageSize(limit)); err != nil {
			return catalog.TrimPlan{}, err
		}
		if p.Kept, err = t.KeptSlots(chain); err != nil {
			return catalog.TrimPlan{}, err
		}
		if p.Named, err = t.RefsNamingSlots(chain, row.Trimmed, row.Condemned, namedRefsReported); err != nil {
			return catalog.TrimPlan{}, err
		}
		return p, nil
	})
}

// AdvanceTrim moves the trimmed cursor past slots that have been deleted from every bucket.
func (c *Catalog) AdvanceTrim(ctx context.Context, chain segment.Chain, from, to segment.ID) (catalog.ChainRow, error) {
	return write(ctx, c, "AdvanceTrim", func(t tx) (catalog.ChainRow, error) {
		row, err := t.chainForDelete("AdvanceTrim", chain)
		if err != nil {
			return row, err
		}
		grace, err := t.readGrace()
		if err != nil {
			return row, err
		}
		named, err := t.RefsNamingSlots(chain, from, to, namedRefsReported)
		if err != nil {
			return row, err
		}
		row, err = t.guards.TrimRow(row, catalog.Trimming{From: from, To: to, Grace: grace, Named: named}, t.Now())
		if err != nil {
			return row, err
		}
		if err := t.DeleteSlotsBefore(chain, catalog.ForgottenSlots(&row)); err != nil {
			return row, err
		}
		if err := t.mergeTrimmedSlots(&row, from); err != nil {
			return row, err
		}
		return row, t.PutChain(&row)
	})
}

// mergeTrimmedSlots merges the rows of newly trimmed slots with the row before them, unless a
// retention policy needs their boundaries.
func (t tx) mergeTrimmedSlots(row *catalog.ChainRow, from segment.ID) error {
	epoch, err := t.Topology(row.Epoch)
	if err != nil {
		return err
	}
	if epoch == nil {
		return catalog.NoTopology(row.Epoch)
	}
	if !epoch.Retention.Keeps() {
		return nil
	}
	from = max(from, 1) - 1 // an earlier trim left this row unmerged if it was the chain's last
	end := catalog.TrimmedRows(row)
	slots, err := t.Slots(row.Chain, from, end, math.MaxInt)
	if err != nil {
		return err
	}
	if len(slots) == 0 {
		return nil
	}
	previous, err := t.SlotBefore(row.Chain, from)
	if err != nil {
		return err
	}
	if previous != nil {
		slots = slices.Insert(slots, 0, *previous)
	}
	kept, err := t.KeptSlots(row.Chain)
	if err != nil {
		return err
	}
	first := slots[0].ID // MergeAround overwrites slots
	return t.MergeSlots(row.Chain, first, end, lostrows.MergeAround(slots, kept))
}

// AdvanceJournal increments the number of a chain's next trim record.
func (c *Catalog) AdvanceJournal(ctx context.Context, chain segment.Chain, n uint64) error {
	_, err := c.updateChain(ctx, "AdvanceJournal", chain, func(_ tx, row *catalog.ChainRow) (err error) {
		*row, err = catalog.JournalRow(*row, n)
		return err
	})
	return err
}
