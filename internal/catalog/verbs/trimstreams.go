package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// TrimStreams forwards the optional batch trim.
func (x *around) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	names := make([]string, len(cuts))
	for i := range cuts {
		names[i] = cuts[i].Name
	}
	return one(ctx, x, Verb{Name: "TrimStreams", Mutates: true, About: []any{names}}, func(ctx context.Context) ([]catalog.Stream, error) {
		return catalog.TrimStreams(ctx, x.catalog, cuts)
	})
}
