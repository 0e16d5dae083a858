package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// transactions reports records that would stop readers, or show them aborted rows.
func (w *walk) transactions(ctx context.Context) error {
	faults, err := w.transactionFaults(ctx)
	if errors.Is(err, txn.ErrUnreadable) {
		faults, err = append(faults, err.Error()), nil
	}
	for _, why := range faults {
		w.report.addDamage(w.cfg.MaxFindings, DamageItem{Why: why})
	}
	return err
}

// transactionFaults reads the outcomes before and after the other records, because producers may be running.
func (w *walk) transactionFaults(ctx context.Context) (faults []string, _ error) {
	outcomes := txn.NewOutcomes(w.cat)
	before, err := outcomes.Refresh(ctx)
	if err != nil || !before.Used() {
		return nil, err
	}
	recorded := map[txn.Number]bool{}
	for l := range txn.Lane(txn.Lanes) {
		err := txn.EachProducer(ctx, w.cat, l, func(p txn.Producer) error {
			if p.State == txn.Ongoing {
				recorded[p.Number] = true
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	var visible []txn.Number
	err = txn.EachAbort(ctx, w.cat, func(a txn.AbortRecord) error {
		if before.Of(a.Number) == txn.Committed {
			visible = append(visible, a.Number)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	after, err := outcomes.Refresh(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range visible {
		if after.Of(n) == txn.Committed {
			faults = append(faults, fmt.Sprintf("transaction %d was aborted, but its rows are not hidden; move the catalog away and run strandline rebuild", n))
		}
	}
	for _, r := range before.Running() {
		if _, open := after.Lanes[r.Number.Lane()].Find(r.Number); open && !recorded[r.Number] {
			faults = append(faults, fmt.Sprintf("the open transaction of %q has no record, so it cannot end; run strandline rebuild", r.ID))
		}
	}
	return faults, nil
}
