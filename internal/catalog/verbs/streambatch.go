package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

func (x *around) LiveStreams(ctx context.Context, prefix, after string, limit int) ([]catalog.Stream, error) {
	return one(ctx, x, Verb{Name: "LiveStreams", About: []any{prefix, after, limit}}, func(ctx context.Context) ([]catalog.Stream, error) {
		return x.catalog.LiveStreams(ctx, prefix, after, limit)
	})
}

func (x *around) WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]catalog.WalkPage, error) {
	return one(ctx, x, Verb{Name: "WalkStreams", About: []any{len(ids), limit}}, func(ctx context.Context) (map[int64]catalog.WalkPage, error) {
		return x.catalog.WalkStreams(ctx, ids, limit)
	})
}

func (x *around) ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error {
	_, err := one(ctx, x, Verb{Name: "ResolveTeardowns", Mutates: true, About: []any{len(markers)}}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, x.catalog.ResolveTeardowns(ctx, markers)
	})
	return err
}

func (x *around) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	return one(ctx, x, Verb{Name: "PlanStreams", About: []any{requests}}, func(ctx context.Context) ([]catalog.Plan, error) {
		return x.catalog.PlanStreams(ctx, requests)
	})
}

func (x *around) AuditAll(ctx context.Context, events []catalog.AuditRow) error {
	return x.call(ctx, Verb{Name: "AuditAll", Mutates: true, About: []any{len(events)}}, func(ctx context.Context) error {
		return x.catalog.AuditAll(ctx, events)
	})
}

func (x *around) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	return one(ctx, x, Verb{Name: "FindStreams", About: []any{len(names)}}, func(ctx context.Context) ([]catalog.Stream, error) {
		return x.catalog.FindStreams(ctx, names)
	})
}

func (x *around) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	names := make([]string, len(cuts))
	for i := range cuts {
		names[i] = cuts[i].Name
	}
	return one(ctx, x, Verb{Name: "TrimStreams", Mutates: true, About: []any{names}}, func(ctx context.Context) ([]catalog.Stream, error) {
		return x.catalog.TrimStreams(ctx, cuts)
	})
}

func (x *around) ForgetStreams(ctx context.Context, b catalog.ForgetBatch) (int, error) {
	return one(ctx, x, Verb{Name: "ForgetStreams", Mutates: true, About: []any{len(b.Streams)}}, func(ctx context.Context) (int, error) {
		return x.catalog.ForgetStreams(ctx, b)
	})
}
