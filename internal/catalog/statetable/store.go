package statetable

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/unwrap"
)

// Of is catalog.StateOf for safety checks: it also reads a state store that a wrapper hides.
// It does not update such a store.
func Of[C any](c C) catalog.StateStore {
	if s, ok := any(c).(catalog.StateStore); ok {
		return s
	}
	return hidden[C]{wrapper: c}
}

// Writable is Of for a caller that must also update the store.
func Writable[C any](c C) catalog.StateStore {
	if s, ok := any(c).(catalog.StateStore); ok {
		return s
	}
	return hidden[C]{wrapper: c, writable: true}
}

// hidden looks for the store on every call, because a wrapper may replace its catalog.
type hidden[C any] struct {
	wrapper  C
	writable bool
}

func (h hidden[C]) find(ctx context.Context) (catalog.StateStore, error) {
	s, _, err := unwrap.As[catalog.StateStore](ctx, h.wrapper)
	return catalog.StateOf(s), err
}

func (h hidden[C]) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	s, err := h.find(ctx)
	if err != nil {
		return catalog.StateRecord{}, err
	}
	return s.GetState(ctx, key)
}

func (h hidden[C]) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	s, err := h.find(ctx)
	if err != nil {
		return catalog.StatePage{}, err
	}
	return s.ListState(ctx, prefix, after, limit)
}

func (h hidden[C]) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if !h.writable {
		return catalog.StateOf(h.wrapper).UpdateState(ctx, changes...)
	}
	s, err := h.find(ctx)
	if err != nil {
		return nil, err
	}
	return s.UpdateState(ctx, changes...)
}

// Missing reports whether a catalog has no state table.
func Missing[C any](ctx context.Context, c C) (bool, error) {
	_, err := Of(c).GetState(ctx, Generation)
	if errors.Is(err, catalog.ErrNotFound) {
		return errors.Is(err, catalog.ErrNoState), nil
	}
	return false, err
}

// batchGetter is a state store that reads many records with one query.
type batchGetter interface {
	GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error)
}

// GetStates returns the records that exist, by key. Keys may repeat.
func GetStates(ctx context.Context, s catalog.StateStore, keys []string) (map[string]catalog.StateRecord, error) {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	if b, ok := s.(batchGetter); ok && len(keys) > 1 {
		return b.GetStates(ctx, keys)
	}
	found := map[string]catalog.StateRecord{}
	for _, key := range keys {
		if r, err := s.GetState(ctx, key); err == nil {
			found[key] = r
		} else if !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
	}
	return found, nil
}

// Unpaged is a limit for ListState. The built-in catalogs then return every record from one snapshot, and
// others return a page. It is not a method, so that it passes through every wrapper of a catalog.
const Unpaged = math.MinInt
