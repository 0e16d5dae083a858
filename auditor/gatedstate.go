package auditor

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// GetState forwards to the catalog's state store.
func (c gated) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	return catalog.StateOf(c.Catalog).GetState(ctx, key)
}

// ListState forwards to the catalog's state store.
func (c gated) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	return catalog.StateOf(c.Catalog).ListState(ctx, prefix, after, limit)
}

// UpdateState bypasses the gate, because it advances no chain.
func (c gated) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	return catalog.StateOf(c.Catalog).UpdateState(ctx, changes...)
}
