package health

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// EachEvent visits the events with IDs below before, or all if that is 0, newest first. One query
// reads up to window events.
func EachEvent(ctx context.Context, cat catalog.Inspector, before int64, window int, visit func(catalog.AuditRow) (more bool)) error {
	oldest, err := cat.AuditRows(ctx, 0, 1)
	if err != nil {
		return err
	}
	if len(oldest) == 0 {
		return nil
	}
	high, err := streambatch.LastEvent(ctx, cat)
	if err != nil {
		return err
	}
	if before > 0 {
		high = min(high, before-1)
	}
	// The table is read forwards and its IDs can have gaps, so step back one window at a time.
	// Old incidents can be millions of IDs apart, so the steps grow while their events fit into a window.
	for step := int64(window); high >= oldest[0].Seq; {
		low := max(0, high-step)
		rows, err := cat.AuditRows(ctx, low, window)
		if err != nil {
			return err
		}
		if len(rows) == window && rows[window-1].Seq < high {
			step /= 2
			continue
		}
		for _, r := range slices.Backward(rows) {
			if r.Seq <= high && !visit(r) {
				return nil
			}
		}
		high = low
		step *= 2
	}
	return nil
}
