package audittest

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memstore"
)

// NewOn is New on a catalog that the caller opens with the tier's clock.
func NewOn(t testing.TB, opt memstore.Options, catalogOf func(testing.TB, func() time.Time) (catalog.Catalog, error)) *Tier {
	t.Helper()
	return open(t, opt, true, catalogOf)
}
