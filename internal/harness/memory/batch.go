package memory

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// FindStreams implements catalog.Catalog with one transaction per item.
func (c *Catalog) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	return unbatched{c}.FindStreams(ctx, names)
}

// LiveStreams implements catalog.Catalog with one transaction per item.
func (c *Catalog) LiveStreams(ctx context.Context, prefix, after string, limit int) ([]catalog.Stream, error) {
	return unbatched{c}.LiveStreams(ctx, prefix, after, limit)
}

// PlanStreams implements catalog.Catalog with one transaction per item.
func (c *Catalog) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	return unbatched{c}.PlanStreams(ctx, requests)
}

// WalkStreams implements catalog.Catalog with one transaction per item.
func (c *Catalog) WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]catalog.WalkPage, error) {
	return unbatched{c}.WalkStreams(ctx, ids, limit)
}

// ResolveTeardowns implements catalog.Catalog with one transaction per item.
func (c *Catalog) ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error {
	return unbatched{c}.ResolveTeardowns(ctx, markers)
}

// GetStates implements catalog.Catalog with one transaction per item.
func (c *Catalog) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	return unbatched{c}.GetStates(ctx, keys)
}

// NamedStates implements catalog.Catalog.
func (c *Catalog) NamedStates(ctx context.Context, prefix string, names []string) ([]catalog.StateRecord, error) {
	return unbatched{c}.NamedStates(ctx, prefix, names)
}
