package localtier

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
)

// storeLevel knows whether the deployment's owners may acknowledge stored slots. That needs format level 0.8.0,
// because older readers would omit those rows. A catalog inside the process has no outages.
//
// A shard may store slots once the catalog has shown its term after this level. Every later term then knows the level too.
type storeLevel struct {
	catalog catalog.Catalog
	reached atomic.Bool
}

// check makes no request once the level is reached.
func (l *storeLevel) check(ctx context.Context) (reached bool, _ error) {
	if l.reached.Load() {
		return true, nil
	}
	if !l.catalog.Server().Separate() {
		return false, nil
	}
	level, err := formatlevel.Read(ctx, l.catalog)
	if err != nil {
		return false, fmt.Errorf("read the format level: %w", err)
	}
	if level < formatlevel.Release08 {
		return false, nil
	}
	l.reached.Store(true)
	return true, nil
}
