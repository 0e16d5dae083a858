package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// A slot that cannot be compacted or deleted is kept, and its chain continues without it; see package
// lostrows. The settler keeps damaged slots. This file keeps void and undeletable ones, and runs the
// trim-check of each kept slot.

const (
	// voidPage is how many pending slots one trim-check searches for void ones.
	voidPage = 100
	// maxUndeletable bounds a chain's kept slots when deletes fail. More indicate a fault of the whole bucket.
	maxUndeletable = 32
)

// keepVoidSlots keeps the void slots after a chain's rewritten cursor, which wait for accept-loss.
func (a *Auditor) keepVoidSlots(ctx context.Context, row *catalog.ChainRow) error {
	if row.Rewritten >= row.AbsorbedEnd {
		return nil
	}
	pending, err := a.Catalog.MarkersOf(ctx, catalog.DutySettle, catalog.SettleID(row.Chain, row.Rewritten-1), voidPage)
	if err != nil {
		return err
	}
	for _, m := range pending {
		if !isParked(m) || !strings.HasPrefix(m.ID, catalog.ChainID(row.Chain)) {
			continue
		}
		if err := a.keepSlot(ctx, segment.SegPrefix+m.ID, m.Class); err != nil {
			return err
		}
	}
	return nil
}

// isParked reports whether a settle marker waits for an operator, which only that of a void slot does.
// Catalogs compute its due time from a delay, so it need not equal catalog.Parked.
func isParked(m catalog.Marker) bool { return m.Due.After(catalog.Parked.AddDate(-1, 0, 0)) }

// keepUndeletable keeps the slots that a chain's trim-check has failed to delete on a retry.
func (a *Auditor) keepUndeletable(ctx context.Context, m catalog.Marker, chain segment.Chain, failure error) error {
	undeleted, ok := errors.AsType[*lostrows.UndeletedError](failure)
	if !ok || m.Attempts == 0 {
		return nil
	}
	kept, err := lostrows.ListKept(ctx, a.Catalog, segment.SlotPrefix(chain))
	if err != nil || len(kept)+len(undeleted.Keys) > maxUndeletable {
		return err
	}
	for _, key := range undeleted.Keys {
		if err := a.keepSlot(ctx, key, undeleted.Class); err != nil {
			return err
		}
	}
	return nil
}

func (a *Auditor) keepSlot(ctx context.Context, key string, class segment.Class) error {
	slot, err := segment.ParseKey(key)
	if err != nil {
		return err
	}
	return lostrows.Keep(ctx, a.Catalog, slot, class)
}

func isKeptSlot(m catalog.Marker) bool {
	_, ok := lostrows.KeptBy(m.Duty, m.ID)
	return ok
}

// checkKeptSlots does not count a poll as work, or Once would linger for as long as a slot is kept.
func (a *Auditor) checkKeptSlots(ctx context.Context, markers []catalog.Marker) int {
	var worked atomic.Int64
	a.each(ctx, markers, func(ctx context.Context, m catalog.Marker) error {
		progress, err := a.checkKeptSlot(ctx, m)
		if progress && err == nil {
			worked.Add(1)
		}
		return err
	})
	return int(worked.Load())
}

// checkKeptSlot deletes a kept slot once nothing has needed it for one read grace (I4).
func (a *Auditor) checkKeptSlot(ctx context.Context, m catalog.Marker) (progress bool, _ error) {
	a.unmeet(m.MarkerRef) // it is polled until the slot is deleted
	slot, _ := lostrows.KeptBy(m.Duty, m.ID)
	grace, err := a.readGrace(ctx)
	if err != nil {
		return false, err
	}
	row, err := a.Catalog.Chain(ctx, slot.Chain)
	if err != nil {
		return false, err
	}
	need, err := a.needOf(ctx, &row, slot, m.Class)
	if err != nil {
		return false, err
	}
	if need == notNeeded && slot.ID < row.Trimmed {
		return a.releaseKeptSlot(ctx, m, &row, grace)
	}
	if err := a.forgetRelease(ctx, slot); err != nil {
		return false, err
	}
	if need == notNeeded && row.Condemned <= slot.ID {
		// Its chain's grace has yet to begin, so it becomes an ordinary slot again.
		return true, a.Catalog.Resolve(ctx, m.MarkerRef)
	}
	if row.Condemned <= slot.ID {
		if err := a.resumeChain(ctx, slot.Chain); err != nil {
			return false, err
		}
	}
	a.ledger.keep(string(catalog.DutyTrimCheck), "kept slots", 1)
	if err := a.meetNeed(ctx, slot, need); err != nil {
		return false, err
	}
	return false, a.leave(ctx, m, grace)
}

// releaseKey names the state record that is written when a kept slot is first found unreferenced.
// The slot's read grace runs from the record's time, so losing the record only restarts the grace.
func releaseKey(slot segment.Key) string { return statetable.Kept + slot.String() }

// releaseKeptSlot starts the read grace of an unreferenced slot, or deletes the slot after it.
func (a *Auditor) releaseKeptSlot(ctx context.Context, m catalog.Marker, row *catalog.ChainRow, grace time.Duration) (progress bool, _ error) {
	slot, _ := lostrows.KeptBy(m.Duty, m.ID)
	found, err := a.Catalog.ListState(ctx, releaseKey(slot), "", 1)
	if err != nil {
		return false, err
	}
	if len(found.Records) == 0 {
		release := catalog.StateChange{Key: releaseKey(slot), Value: []byte("{}"), Expect: catalog.AnyVersion}
		if _, err := a.Catalog.UpdateState(ctx, release); err != nil {
			return false, err
		}
		return true, a.leave(ctx, m, grace)
	}
	if left := found.Records[0].Updated.Add(grace).Sub(found.Now); left > 0 {
		return false, a.leave(ctx, m, min(left, grace))
	}
	if err := a.deleteKeptSlot(ctx, row, slot, m.Class); err != nil {
		return false, fmt.Errorf("delete the unreferenced slot: %w", err)
	}
	// After a crash from here on, a later check deletes the missing object again.
	if err := a.forgetRelease(ctx, slot); err != nil {
		return false, err
	}
	return true, a.Catalog.Resolve(ctx, m.MarkerRef)
}

func (a *Auditor) forgetRelease(ctx context.Context, slot segment.Key) error {
	_, err := a.Catalog.UpdateState(ctx, catalog.StateChange{Key: releaseKey(slot), Expect: catalog.AnyVersion, Delete: true})
	return err
}

// slotNeed is what a kept slot waits for.
type slotNeed int

const (
	needsOperator slotNeed = iota // or the settler, which retries and reports it
	needsDrain                    // it has refs but no settle marker, because compaction is off
	notNeeded
)

func (a *Auditor) needOf(ctx context.Context, row *catalog.ChainRow, slot segment.Key, class segment.Class) (slotNeed, error) {
	pending, err := a.hasMarker(ctx, catalog.DutySettle, catalog.SettleID(slot.Chain, slot.ID))
	if err != nil || pending {
		return needsOperator, err
	}
	refs, err := a.Catalog.Liveness(ctx, slot.String())
	if err != nil || len(refs) > 0 {
		return needsDrain, err
	}
	if !row.Closed { // a rebuild closes every chain
		return notNeeded, nil
	}
	wanted, err := lostrows.FindWanted(ctx, a.Catalog, slot.Chain)
	if err != nil {
		return needsOperator, err
	}
	set, err := a.Classes.Set(string(class))
	if err != nil {
		return needsOperator, err
	}
	hasLostRows, err := wanted.MayBeIn(ctx, set, slot.String())
	if err != nil || hasLostRows {
		return needsOperator, err
	}
	return notNeeded, nil
}

// resumeChain schedules the chain's trim-check if its cursors can now advance.
func (a *Auditor) resumeChain(ctx context.Context, c segment.Chain) error {
	row, err := a.Catalog.AdvanceRewritten(ctx, c, a.cfg.ConsumerHoldMax)
	if err != nil || row.Condemned == row.Rewritten {
		return err
	}
	return a.Catalog.Arm(ctx, catalog.DutyTrimCheck, catalog.ChainID(c), "", 0)
}

func (a *Auditor) meetNeed(ctx context.Context, slot segment.Key, need slotNeed) error {
	if need != needsDrain {
		return nil
	}
	r, err := a.Settler.Drain(ctx, slot.Chain, slot.ID, a.ID+"/"+slot.String()) // not another job's lease
	a.moved(string(catalog.DutySettle), &r)
	if err == nil && len(r.Failures) > 0 {
		a.repairs.watch(r.Failures[0].Err)
		return fmt.Errorf("settle stream %q: %w", r.Failures[0].Stream, r.Failures[0].Err)
	}
	return err
}

// deleteKeptSlot advances the witness and checks again, because the chain's head does not show a release.
func (a *Auditor) deleteKeptSlot(ctx context.Context, row *catalog.ChainRow, slot segment.Key, class segment.Class) error {
	if err := a.checkWith(ctx, a.witness.Advance); err != nil {
		return err
	}
	need, err := a.needOf(ctx, row, slot, class)
	if err != nil {
		return err
	}
	if need != notNeeded {
		return notCondemned(slot.String())
	}
	results, err := a.del.Slots(ctx, class, []string{slot.String()})
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	if err == nil {
		a.ledger.count(string(catalog.DutyTrimCheck), "slots deleted", 1)
	}
	return err
}

// onlyKeptSlots reports whether every failure is that of a kept slot, whose own marker reports it.
func onlyKeptSlots(failures []settle.Failure) bool {
	return !slices.ContainsFunc(failures, func(f settle.Failure) bool { return !errors.Is(f.Err, lostrows.ErrKept) })
}
