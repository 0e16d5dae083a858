package verbs

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/unwrap"
)

// Forwarder has every method of a catalog, including the optional ones that embedding
// catalog.Catalog would hide. Embed it to override a few.
type Forwarder = around

// Forward passes every call on to c.
func Forward(c catalog.Catalog) *Forwarder {
	return &around{catalog: c, call: func(ctx context.Context, _ Verb, do func(context.Context) error) error { return do(ctx) }}
}

// Unwrap implements unwrap.Wrapper.
func (x *around) Unwrap() unwrap.Clock { return x.catalog }
