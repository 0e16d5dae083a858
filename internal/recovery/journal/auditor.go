package journal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// slotsPerEntry bounds the retention boundaries that are recorded for one batch of slots.
const slotsPerEntry = 64

// AuditorCatalog returns the journal's catalog, wrapped so that slots are recorded before
// they are reported as due for deletion. Every row is then described by its slot or by the journal.
// Likewise, a trim is recorded before compaction drops its rows.
func (j *Journal) AuditorCatalog() catalog.Catalog {
	return &recording{Catalog: j.cat, j: j, turn: make(chan struct{}, 1), recorded: map[segment.Chain]segment.ID{}}
}

type recording struct {
	catalog.Catalog
	j *Journal

	turn     chan struct{}                // held while recording
	recorded map[segment.Chain]segment.ID // the last slot of each chain that this process recorded
}

func (c *recording) CommitRewrite(ctx context.Context, r catalog.Rewrite) (catalog.Rewritten, error) {
	if err := c.recordTrims(ctx, r.Runs); err != nil {
		return catalog.Rewritten{}, fmt.Errorf("write the recovery journal: %w", err)
	}
	if spans := cutGaps(r.Runs); len(spans) > 0 {
		return c.commitCutGaps(ctx, r, spans)
	}
	return c.j.cat.CommitRewrite(ctx, r)
}

// recordTrims records the streams of which the runs drop rows. A trim whose own entry failed
// is only in the catalog until its teardown, and a rebuild would take those rows for live.
func (c *recording) recordTrims(ctx context.Context, runs []catalog.Run) error {
	var pending []int64
	for i := range runs {
		run := &runs[i]
		if len(run.Expect) == 0 || run.New.First <= run.Expect[0].First {
			continue
		}
		id := run.Expect[0].StreamID
		if _, err := c.j.cat.Marker(ctx, catalog.DutyTeardown, catalog.StreamID(id)); err == nil {
			pending = append(pending, id)
		} else if !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
	}
	if len(pending) == 0 {
		return nil
	}
	return c.j.write(ctx, false, func(e *entry) error {
		for _, id := range pending {
			page, err := e.cat.WalkStream(ctx, id, 1)
			if err != nil {
				return err
			}
			if err := e.addStream(&page.Stream); err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *recording) DueSlots(ctx context.Context, chain segment.Chain, limit int) (catalog.TrimPlan, error) {
	plan, err := c.j.cat.DueSlots(ctx, chain, limit)
	if err != nil || !plan.Due {
		return plan, err
	}
	// A full bucket must still be able to delete. The next checkpoint covers these rows.
	if err := c.record(ctx, plan.Slots, limit); err != nil && !errors.Is(err, objstore.ErrNoSpace) {
		return catalog.TrimPlan{}, fmt.Errorf("write the recovery journal: %w", err)
	}
	return plan, nil
}

// record writes an entry for the due slots unless an earlier one covers them. The entry also
// takes the condemned slots of other chains, so that one entry per grace serves all shards.
func (c *recording) record(ctx context.Context, due []catalog.SlotRow, limit int) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if due = c.unrecorded(due); len(due) == 0 {
		return nil
	}
	added := map[segment.Chain]segment.ID{due[0].Chain: due[len(due)-1].ID}
	err := c.j.write(ctx, false, func(e *entry) error {
		if err := c.addSlots(ctx, e, due); err != nil {
			return err
		}
		return c.addOthers(ctx, e, added, limit)
	})
	if err == nil {
		maps.Copy(c.recorded, added)
	}
	return err
}

// addOthers adds the condemned slots of the chains that are not in added, until one record is full.
func (c *recording) addOthers(ctx context.Context, e *entry, added map[segment.Chain]segment.ID, limit int) error {
	rows, err := e.cat.Chains(ctx)
	if err != nil {
		return err
	}
	for i := 0; i < len(rows) && e.parts == 0; i++ {
		row := &rows[i]
		if _, ok := added[row.Chain]; ok || row.Trimmed >= row.Condemned {
			continue
		}
		plan, err := e.cat.DueSlots(ctx, row.Chain, limit)
		if err != nil {
			return err
		}
		if slots := c.unrecorded(plan.Slots); len(slots) > 0 {
			if err := c.addSlots(ctx, e, slots); err != nil {
				return err
			}
			added[row.Chain] = slots[len(slots)-1].ID
		}
	}
	return nil
}

// unrecorded returns consecutive slots without the void ones, or nil if they are all recorded.
func (c *recording) unrecorded(slots []catalog.SlotRow) []catalog.SlotRow {
	slots = slices.DeleteFunc(slices.Clone(slots), func(s catalog.SlotRow) bool { return s.Void })
	if len(slots) == 0 {
		return nil
	}
	if last := &slots[len(slots)-1]; last.ID <= c.recorded[last.Chain] {
		return nil
	}
	return slots
}

// addSlots adds which streams have the rows of consecutive slots.
func (c *recording) addSlots(ctx context.Context, e *entry, slots []catalog.SlotRow) error {
	if err := e.addRange(ctx, Range{slots[0].Chain, slots[0].First, slots[len(slots)-1].Next}); err != nil {
		return err
	}
	row, err := e.cat.Chain(ctx, slots[0].Chain)
	if err != nil {
		return err
	}
	if err := c.addExpired(ctx, e, &row, slots); err != nil {
		return err
	}
	for slots = slices.Clone(slots); len(slots) > slotsPerEntry; {
		slots = catalog.ThinSlots(slots)
	}
	return e.addHistory(ctx, &row, slots)
}
