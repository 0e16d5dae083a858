package journal

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/unwrap"
)

// layer is a catalog from Journal.Catalog.
type layer interface {
	unwrap.Clock
	journal() *Journal
}

func (c *journaled) journal() *Journal { return c.j }

// Now lets find see through a wrapper without an Unwrap method. It offers only the methods of layer,
// so that a search for anything else still reaches the driver.
func (c *journaled) Now(ctx context.Context) (time.Time, error) {
	unwrap.Offer(ctx, struct{ layer }{c})
	return c.Forwarder.Now(ctx)
}

// find returns the journal that records the changes made through cat, or nil if there is none.
func find[C any](ctx context.Context, cat C) (*Journal, error) {
	found, ok, err := unwrap.As[layer](ctx, cat)
	if !ok {
		return nil, err
	}
	return found.journal(), nil
}
