package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
)

// RetryFailedCompactions ends the backoff of failed compactions, for the given duties or, if there are
// none, for all. A single run would otherwise skip them and report success. Deletes keep their schedule,
// because their due times also enforce the graces.
func (n *Node) RetryFailedCompactions(ctx context.Context, duties []string) error {
	debts, err := n.Catalog.Debts(ctx)
	if err != nil {
		return err
	}
	for _, duty := range []catalog.Duty{catalog.DutySettle, catalog.DutyPackMerge, catalog.DutyTailFill, catalog.DutyGC} {
		if len(duties) > 0 && !slices.Contains(duties, string(duty)) || debts.Markers[duty].Attempts == 0 {
			continue
		}
		if err := n.retryFailed(ctx, duty, debts); err != nil {
			return fmt.Errorf("reschedule failed %s jobs: %w", duty, err)
		}
	}
	return nil
}

func (n *Node) retryFailed(ctx context.Context, duty catalog.Duty, debts catalog.Debts) error {
	for after := ""; ; {
		page, err := n.Catalog.MarkersOf(ctx, duty, after, 0)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, m := range page {
			after = m.ID
			if m.Attempts == 0 || m.LastError == "" || !m.Due.After(debts.Now) {
				continue
			}
			err := n.Catalog.Postpone(ctx, m.MarkerRef, 0, "")
			if err != nil && !errors.Is(err, catalog.ErrConflict) && !errors.Is(err, catalog.ErrNotFound) {
				return err
			}
		}
	}
}
