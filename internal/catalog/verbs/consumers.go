package verbs

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// SetClosedConsumer forwards to the catalog if it is a catalog.ClosedConsumers.
func (x *around) SetClosedConsumer(ctx context.Context, c segment.Chain, name string, exists bool) (catalog.ChainRow, error) {
	closed, ok := x.catalog.(catalog.ClosedConsumers)
	if !ok {
		return catalog.ChainRow{}, errors.ErrUnsupported
	}
	return one(ctx, x, Verb{Name: "SetClosedConsumer", Mutates: true, About: []any{c, name, exists}}, func(ctx context.Context) (catalog.ChainRow, error) {
		return closed.SetClosedConsumer(ctx, c, name, exists)
	})
}
