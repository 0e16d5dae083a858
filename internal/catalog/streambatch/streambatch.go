package streambatch

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
)

// PlanStreams is the catalog's PlanStreams, but uses its cheaper Plan for a single request.
func PlanStreams(ctx context.Context, c catalog.Catalog, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	if len(requests) > 1 {
		return c.PlanStreams(ctx, requests)
	}
	return PlanEach(ctx, c, requests)
}

// PlanEach gets the result of PlanStreams with one Plan per request.
func PlanEach(ctx context.Context, c catalog.Catalog, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	plans := make([]catalog.Plan, len(requests))
	for i, r := range requests {
		if plan, err := c.Plan(ctx, r); err == nil {
			plans[i] = plan
		} else if !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
	}
	return plans, nil
}

// AuditAll is the catalog's AuditAll, but uses Audit for a single event without a time.
func AuditAll(ctx context.Context, c catalog.Catalog, events []catalog.AuditRow) error {
	if len(events) == 0 {
		return nil
	}
	if e := events[0]; len(events) == 1 && e.Time.IsZero() {
		return c.Audit(ctx, e.Kind, e.Subject, e.Detail)
	}
	return c.AuditAll(ctx, events)
}
