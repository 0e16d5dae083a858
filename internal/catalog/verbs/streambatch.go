package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// LiveStreams forwards the optional filtered listing.
func (x *around) LiveStreams(ctx context.Context, prefix, after string, limit int) ([]catalog.Stream, error) {
	return one(ctx, x, Verb{Name: "LiveStreams", About: []any{prefix, after, limit}}, func(ctx context.Context) ([]catalog.Stream, error) {
		return streambatch.LiveStreams(ctx, x.catalog, prefix, after, limit)
	})
}

// WalkStreams forwards the optional batch walk.
func (x *around) WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]catalog.WalkPage, error) {
	return one(ctx, x, Verb{Name: "WalkStreams", About: []any{len(ids), limit}}, func(ctx context.Context) (map[int64]catalog.WalkPage, error) {
		return streambatch.WalkStreams(ctx, x.catalog, ids, limit)
	})
}

// ResolveTeardowns forwards the optional batch resolve.
func (x *around) ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error {
	_, err := one(ctx, x, Verb{Name: "ResolveTeardowns", Mutates: true, About: []any{len(markers)}}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, streambatch.ResolveTeardowns(ctx, x.catalog, markers)
	})
	return err
}

// PlanStreams forwards the optional batch plan.
func (x *around) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	return one(ctx, x, Verb{Name: "PlanStreams", About: []any{requests}}, func(ctx context.Context) ([]catalog.Plan, error) {
		return streambatch.PlanStreams(ctx, x.catalog, requests)
	})
}

// AuditAll forwards the optional batch of events.
func (x *around) AuditAll(ctx context.Context, events []catalog.AuditRow) error {
	return x.call(ctx, Verb{Name: "AuditAll", Mutates: true, About: []any{len(events)}}, func(ctx context.Context) error {
		return streambatch.AuditAll(ctx, x.catalog, events)
	})
}
