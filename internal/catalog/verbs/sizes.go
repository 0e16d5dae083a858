package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

func (x *around) LiveBytes(ctx context.Context) (int64, error) {
	return one(ctx, x, Verb{Name: "LiveBytes"}, func(ctx context.Context) (int64, error) { return x.catalog.LiveBytes(ctx) })
}

func (x *around) LiveObjects(ctx context.Context, afterKey string, limit int) ([]catalog.LiveObject, error) {
	return one(ctx, x, Verb{Name: "LiveObjects", About: []any{afterKey, limit}}, func(ctx context.Context) ([]catalog.LiveObject, error) {
		return x.catalog.LiveObjects(ctx, afterKey, limit)
	})
}

func (x *around) StreamSizes(ctx context.Context, prefix, after string, limit int) ([]catalog.StreamSize, error) {
	return one(ctx, x, Verb{Name: "StreamSizes", About: []any{prefix, after, limit}}, func(ctx context.Context) ([]catalog.StreamSize, error) {
		return x.catalog.StreamSizes(ctx, prefix, after, limit)
	})
}

func (x *around) ObjectSizes(ctx context.Context, prefix, after string, limit int) ([]catalog.ObjectSize, error) {
	return one(ctx, x, Verb{Name: "ObjectSizes", About: []any{prefix, after, limit}}, func(ctx context.Context) ([]catalog.ObjectSize, error) {
		return x.catalog.ObjectSizes(ctx, prefix, after, limit)
	})
}
