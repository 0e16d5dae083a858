package verbs

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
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
