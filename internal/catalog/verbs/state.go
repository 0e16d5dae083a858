package verbs

import (
	"context"
	"strings"

	"github.com/strandline/strandline/catalog"
)

func (x *around) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	return one(ctx, x, Verb{Name: "GetState", About: []any{withoutID(key)}}, func(ctx context.Context) (catalog.StateRecord, error) {
		return x.catalog.GetState(ctx, key)
	})
}

func (x *around) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	v := Verb{Name: "GetStates"}
	if len(keys) > 0 {
		v.About = []any{withoutID(keys[0]), len(keys)}
	}
	return one(ctx, x, v, func(ctx context.Context) (map[string]catalog.StateRecord, error) {
		return x.catalog.GetStates(ctx, keys)
	})
}

func (x *around) NamedStates(ctx context.Context, prefix string, names []string) ([]catalog.StateRecord, error) {
	return one(ctx, x, Verb{Name: "NamedStates", About: []any{withoutID(prefix), len(names)}}, func(ctx context.Context) ([]catalog.StateRecord, error) {
		return x.catalog.NamedStates(ctx, prefix, names)
	})
}

func (x *around) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	return one(ctx, x, Verb{Name: "ListState", About: []any{withoutID(prefix)}}, func(ctx context.Context) (catalog.StatePage, error) {
		return x.catalog.ListState(ctx, prefix, after, limit)
	})
}

func (x *around) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	v := Verb{Name: "UpdateState", Mutates: true}
	if len(changes) > 0 {
		v.About = []any{withoutID(changes[0].Key), len(changes)}
	}
	return one(ctx, x, v, func(ctx context.Context) ([]catalog.StateRecord, error) {
		return x.catalog.UpdateState(ctx, changes...)
	})
}

// withoutID is a key up to its first "@". Keys put random ids after it, and those must not
// appear in Verb.About.
func withoutID(key string) string {
	name, _, _ := strings.Cut(key, "@")
	return name
}
