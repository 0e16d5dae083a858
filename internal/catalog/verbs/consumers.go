package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func (x *around) SetClosedConsumer(ctx context.Context, c segment.Chain, name string, exists bool) (catalog.ChainRow, error) {
	return one(ctx, x, Verb{Name: "SetClosedConsumer", Mutates: true, About: []any{c, name, exists}}, func(ctx context.Context) (catalog.ChainRow, error) {
		return x.catalog.SetClosedConsumer(ctx, c, name, exists)
	})
}
