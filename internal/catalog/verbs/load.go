package verbs

import (
	"context"
	"iter"

	"github.com/strandline/strandline/catalog"
)

func (x *around) Load(ctx context.Context, pages iter.Seq[*catalog.LoadPage]) error {
	return x.call(ctx, Verb{Name: "Load", Mutates: true}, func(ctx context.Context) error { return x.catalog.Load(ctx, pages) })
}
