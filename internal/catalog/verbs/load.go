package verbs

import (
	"context"
	"errors"
	"iter"

	"github.com/strandline/strandline/catalog"
)

// Load forwards to the catalog if it is a catalog.Loader.
func (x *around) Load(ctx context.Context, pages iter.Seq[*catalog.LoadPage]) error {
	loader, ok := x.catalog.(catalog.Loader)
	if !ok {
		return errors.ErrUnsupported
	}
	return x.call(ctx, Verb{Name: "Load", Mutates: true}, func(ctx context.Context) error { return loader.Load(ctx, pages) })
}
