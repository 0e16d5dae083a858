package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// FindStreams forwards the optional batch lookup.
func (x *around) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	return one(ctx, x, Verb{Name: "FindStreams", About: []any{len(names)}}, func(ctx context.Context) ([]catalog.Stream, error) {
		return catalog.FindStreams(ctx, x.catalog, names)
	})
}
