package verbs

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// LiveBytes forwards to the catalog if it is a catalog.Sizer.
func (x *around) LiveBytes(ctx context.Context) (int64, error) {
	sizer, ok := x.catalog.(catalog.Sizer)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	return one(ctx, x, Verb{Name: "LiveBytes"}, sizer.LiveBytes)
}

// LiveObjects forwards to the catalog if it is a catalog.Sizer.
func (x *around) LiveObjects(ctx context.Context, afterKey string, limit int) ([]catalog.LiveObject, error) {
	sizer, ok := x.catalog.(catalog.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return one(ctx, x, Verb{Name: "LiveObjects", About: []any{afterKey, limit}}, func(ctx context.Context) ([]catalog.LiveObject, error) {
		return sizer.LiveObjects(ctx, afterKey, limit)
	})
}

// StreamSizes forwards to the catalog if it is a streambatch.Sizer.
func (x *around) StreamSizes(ctx context.Context, prefix, after string, limit int) ([]streambatch.StreamSize, error) {
	sizer, ok := x.catalog.(streambatch.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return one(ctx, x, Verb{Name: "StreamSizes", About: []any{prefix, after, limit}}, func(ctx context.Context) ([]streambatch.StreamSize, error) {
		return sizer.StreamSizes(ctx, prefix, after, limit)
	})
}

// ObjectSizes forwards to the catalog if it is a streambatch.Sizer.
func (x *around) ObjectSizes(ctx context.Context, prefix, after string, limit int) ([]streambatch.ObjectSize, error) {
	sizer, ok := x.catalog.(streambatch.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return one(ctx, x, Verb{Name: "ObjectSizes", About: []any{prefix, after, limit}}, func(ctx context.Context) ([]streambatch.ObjectSize, error) {
		return sizer.ObjectSizes(ctx, prefix, after, limit)
	})
}
