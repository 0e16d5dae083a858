package memory

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// LiveStreams implements catalog.Catalog with one transaction per item.
func (c *Catalog) LiveStreams(ctx context.Context, prefix, after string, limit int) ([]catalog.Stream, error) {
	return unbatched{c}.LiveStreams(ctx, prefix, after, limit)
}

// PlanStreams implements catalog.Catalog with one transaction per item.
func (c *Catalog) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	return unbatched{c}.PlanStreams(ctx, requests)
}

// GetStates implements catalog.Catalog with one transaction per item.
func (c *Catalog) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	return unbatched{c}.GetStates(ctx, keys)
}

// NamedStates implements catalog.Catalog.
func (c *Catalog) NamedStates(ctx context.Context, prefix string, names []string) ([]catalog.StateRecord, error) {
	return unbatched{c}.NamedStates(ctx, prefix, names)
}
