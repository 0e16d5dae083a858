package verbs

import (
	"context"

	"github.com/strandline/strandline/internal/streams/forgotten"
)

// ForgetStreams forwards to a forgotten.Store.
func (x *around) ForgetStreams(ctx context.Context, b forgotten.Batch) (int, error) {
	return one(ctx, x, Verb{Name: "ForgetStreams", Mutates: true, About: []any{len(b.Streams)}}, func(ctx context.Context) (int, error) {
		return forgotten.Apply(ctx, x.catalog, b)
	})
}
