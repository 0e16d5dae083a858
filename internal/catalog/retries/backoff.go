package retries

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
)

// concurrency is how many tasks are rescheduled at once.
const concurrency = 4

// EndBackoffs makes the duties' tasks that are in backoff due now, if selected returns true for them.
// Do not pass a duty that deletes, because its due times also enforce the graces.
func EndBackoffs(ctx context.Context, cat catalog.Catalog, duties []catalog.Duty, selected func(catalog.Marker) bool) error {
	debts, err := cat.Debts(ctx)
	if err != nil {
		return err
	}
	retried := func(m catalog.Marker) bool {
		inBackoff := m.Attempts > 0 && m.LastError != "" && m.Due.After(debts.Now)
		return inBackoff && selected(m)
	}
	for _, duty := range duties {
		if debts.Markers[duty].Attempts == 0 {
			continue
		}
		if err := makeDue(ctx, cat, duty, retried); err != nil {
			return fmt.Errorf("reschedule failed %s jobs: %w", duty, err)
		}
	}
	return nil
}

func makeDue(ctx context.Context, cat catalog.Catalog, duty catalog.Duty, selected func(catalog.Marker) bool) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrency)
	for after := ""; ; {
		page, err := cat.MarkersOf(ctx, duty, after, 0)
		if err != nil || len(page) == 0 {
			return errors.Join(g.Wait(), err)
		}
		for _, m := range page {
			after = m.ID
			if !selected(m) {
				continue
			}
			g.Go(func() error {
				err := cat.Postpone(ctx, m.MarkerRef, 0, "")
				if errors.Is(err, catalog.ErrConflict) || errors.Is(err, catalog.ErrNotFound) {
					return nil // it was rescheduled or finished meanwhile
				}
				return err
			})
		}
	}
}
