package statetable

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
)

// Missing reports whether a catalog has no state table.
func Missing(ctx context.Context, cat catalog.Catalog) (bool, error) {
	_, err := cat.GetState(ctx, Generation)
	if errors.Is(err, catalog.ErrNotFound) {
		return !cat.HasStateTable(), nil
	}
	return false, err
}

// GetStates returns the records that exist, by key. Keys may repeat. For a single key it uses the cheaper GetState.
func GetStates(ctx context.Context, s catalog.StateStore, keys []string) (map[string]catalog.StateRecord, error) {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	if len(keys) > 1 {
		return s.GetStates(ctx, keys)
	}
	found := map[string]catalog.StateRecord{}
	if len(keys) == 0 {
		return found, nil
	}
	r, err := s.GetState(ctx, keys[0])
	if errors.Is(err, catalog.ErrNotFound) {
		return found, nil
	}
	if err != nil {
		return nil, err
	}
	found[keys[0]] = r
	return found, nil
}
