package localtier

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/unwrap"
)

// catalogWith returns the catalog as a T, for a check that must not be skipped.
func catalogWith[T, C any](ctx context.Context, c C, method string) (T, error) {
	t, ok, err := unwrap.As[T](ctx, c)
	if err == nil && !ok {
		err = fmt.Errorf("%w: Options.Catalog has no %s method; pass a complete catalog.Catalog", ErrInvalid, method)
	}
	return t, err
}

func (o Options) warnWithoutState() {
	if _, ok := o.Catalog.(catalog.StateStore); !ok {
		o.Logger.Warn("the catalog has no state store, so a restore that undoes this writer's takeover may go unnoticed; add the methods of catalog.StateStore to Options.Catalog")
	}
}
