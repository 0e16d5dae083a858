package reap

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/segment"
)

// TrimOutcome of one trim-check.
type TrimOutcome string

// The outcomes.
const (
	TrimDone      TrimOutcome = "done"      // nothing condemned, nothing to condemn; resolved
	TrimCondemned TrimOutcome = "condemned" // slots condemned now; due one grace from now
	TrimWaits     TrimOutcome = "waits"     // condemned before, their grace runs; due at its end
	TrimArmed     TrimOutcome = "armed since"
)

// TrimReport is one run of the trim-check.
type TrimReport struct {
	Outcome   TrimOutcome
	Deleted   int // slots gone from every bucket of the set
	Condemned int // slots condemned by this run
	Chain     catalog.ChainRow
	// StoreTime is the store's clock at this run's write of the head, Before and After
	// are the catalog's around it; zero without a write.
	StoreTime, Before, After time.Time

	seen *seenHead       // read at the run's begin, until it is written
	home *objstore.Store // has the head
}

// Trimmer runs trim-checks and the daily look for strays.
type Trimmer struct {
	cat     catalog.Catalog
	classes objstore.Classes
	del     *orphan.Deleter
	holdMax int64

	foldLimits foldLimits // zero selects the default
}

// NewTrimmer wires a trimmer. consumerHoldMax is how many bytes of slots a slow
// durable consumer may hold back.
func NewTrimmer(cat catalog.Catalog, classes objstore.Classes, del *orphan.Deleter, consumerHoldMax int64) *Trimmer {
	return &Trimmer{cat: cat, classes: classes, del: del, holdMax: consumerHoldMax}
}

// trimBatch is how many slots one round deletes: a bulk delete's worth.
const trimBatch = orphan.BatchMax

// RunOnce takes one chain's due trim-check through its steps. An error leaves the
// cursors as far as they got and the marker standing.
func (t *Trimmer) RunOnce(ctx context.Context, m catalog.Marker) (TrimReport, error) {
	r, err := t.check(ctx, m)
	if r.Outcome == TrimCondemned {
		err = t.writeHeadThroughGate(ctx, &r)
	}
	return r, err
}

// check is RunOnce up to the head write that follows TrimCondemned.
func (t *Trimmer) check(ctx context.Context, m catalog.Marker) (TrimReport, error) {
	chain, err := catalog.ParseChainID(m.ID)
	if err != nil {
		return TrimReport{}, err
	}
	at, err := t.placeOf(ctx, chain)
	if err != nil {
		return TrimReport{}, err
	}
	// The head is read first, then the row: a row behind it was rolled back, and
	// nothing is deleted on such a chain.
	seen, err := lookHead(ctx, at.set.First(), t.cat, chain)
	if err != nil {
		return TrimReport{}, err
	}
	row, err := t.cat.AdvanceRewritten(ctx, chain, t.holdMax)
	if err != nil {
		return TrimReport{Chain: row}, fmt.Errorf("trim-check %s: rewritten: %w", chain, err)
	}
	// Crash here: the cursor stands where the markers say; the next run derives the same.
	r := TrimReport{Chain: row, seen: seen, home: at.set.First()}
	if err := t.deleteDue(ctx, at, &r); err != nil {
		return r, fmt.Errorf("trim-check %s: %w", chain, err)
	}
	err = t.conclude(ctx, m, at, &r)
	return r, err
}

func (t *Trimmer) placeOf(ctx context.Context, chain segment.Chain) (place, error) {
	return placeOf(ctx, t.cat, t.classes, chain)
}

// deleteDue is step 2, a batch at a time.
func (t *Trimmer) deleteDue(ctx context.Context, at place, r *TrimReport) error {
	for headWritten := false; ; {
		plan, err := t.cat.DueSlots(ctx, at.chain, trimBatch)
		if err != nil {
			return err
		}
		r.Chain = plan.Chain
		right, due, err := planTrim(plan)
		if err != nil || !due {
			return err
		}
		if !headWritten && !r.seen.condemns(plan.Chain.Condemned) {
			// Crash before it: nothing is deleted yet. After it: the bucket alone says
			// what may be missing, which a rebuild relies on.
			if err := t.writeHeadThroughGate(ctx, r); err != nil {
				return err
			}
			headWritten = true
		}
		gone, derr := t.deleteSlots(ctx, at.class, right, &plan)
		if gone == 0 {
			return derr
		}
		// Crash here: absent slots at and above trimmed; deleting them again is fine.
		row, err := t.cat.AdvanceTrim(ctx, at.chain, right.from, right.from+segment.ID(gone))
		if err != nil {
			return errors.Join(derr, fmt.Errorf("trimmed: %w", err)) // K12: no further delete follows
		}
		r.Chain = row
		r.Deleted += gone
		if derr != nil {
			return derr
		}
	}
}

// deleteSlots deletes what the right covers from every bucket of the set. It says
// how many are gone from the right's begin on: the cursor goes up to the first
// that is not, and the others are deleted again.
func (t *Trimmer) deleteSlots(ctx context.Context, class segment.Class, right slotRight, plan *catalog.TrimPlan) (gone int, err error) {
	var results []objstore.DeleteResult
	if keys := storedKeys(right, plan); len(keys) > 0 {
		results, err = t.del.Slots(ctx, class, keys)
	}
	for rest := results; gone < len(plan.Slots); gone++ {
		if isSkipped(plan, gone) {
			continue
		}
		if len(rest) == 0 || rest[0].Err != nil {
			break
		}
		rest = rest[1:]
	}
	return gone, withUndeleted(errors.Join(err, failures(results)), class, results)
}

// withUndeleted adds the keys that remain to the error of a delete.
func withUndeleted(err error, class segment.Class, results []objstore.DeleteResult) error {
	var keys []string
	for _, res := range results {
		if res.Err != nil {
			keys = append(keys, res.Key)
		}
	}
	if len(keys) == 0 {
		return err
	}
	return &lostrows.UndeletedError{Class: class, Keys: keys, Err: err}
}

// failures joins what a bulk delete says of single keys.
func failures(results []objstore.DeleteResult) error {
	var errs []error
	for _, res := range results {
		if res.Err != nil {
			errs = append(errs, fmt.Errorf("delete %s: %w", res.Key, res.Err))
		}
	}
	return errors.Join(errs...)
}

// conclude is step 3.
func (t *Trimmer) conclude(ctx context.Context, m catalog.Marker, at place, r *TrimReport) error {
	switch planConclude(&r.Chain) {
	case nothingLeft:
		r.Outcome = TrimDone
		return t.cat.Resolve(ctx, m.MarkerRef)
	case graceRuns:
		r.Outcome = TrimWaits
		return t.waitOut(ctx, m, &r.Chain)
	}
	from, to := r.Chain.Condemned, r.Chain.Rewritten
	row, err := t.cat.CondemnSlots(ctx, m.MarkerRef, at.chain, from, to)
	if errors.Is(err, catalog.ErrConflict) {
		r.Outcome = TrimArmed // another check came first, or an arm: it is due again
		return t.cat.Postpone(ctx, m.MarkerRef, 0, "")
	}
	if err != nil {
		return fmt.Errorf("condemn slots of %s: %w", at.chain, err)
	}
	// Crash here: condemned in the row, not yet in the head. The next check writes
	// the head before its first delete.
	r.Chain, r.Outcome, r.Condemned = row, TrimCondemned, int(to-from)
	return nil
}

func (t *Trimmer) writeHeadThroughGate(ctx context.Context, r *TrimReport) error {
	return t.del.Through(ctx, func(ctx context.Context) error { return t.writeHead(ctx, r) })
}

// writeHead brings the head up to the row, and notes both clocks.
func (t *Trimmer) writeHead(ctx context.Context, r *TrimReport) error {
	before, err := t.cat.Now(ctx)
	if err != nil {
		return err
	}
	written, err := writeHead(ctx, r.home, t.cat, r.Chain.Chain, r.seen)
	r.seen = nil // what stands now is another
	if err != nil || written.IsZero() {
		return err
	}
	after, err := t.cat.Now(ctx)
	if err != nil {
		return err
	}
	r.StoreTime, r.Before, r.After = written, before, after
	return nil
}

// waitOut leaves the marker due when the condemned slots' grace ends; an early run
// never resets that.
func (t *Trimmer) waitOut(ctx context.Context, m catalog.Marker, row *catalog.ChainRow) error {
	now, err := t.cat.Now(ctx)
	if err != nil {
		return err
	}
	settings, err := t.cat.Settings(ctx)
	if err != nil {
		return err
	}
	grace := settings.ReadGrace.Deleting(now, catalog.DefaultReadGrace)
	return t.cat.Postpone(ctx, m.MarkerRef, max(0, row.CondemnedAt.Add(grace).Sub(now)), "")
}
