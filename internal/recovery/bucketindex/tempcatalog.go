package bucketindex

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/node"
)

// catalogCacheBytes leaves most of the memory to the rebuild and to the rows in flight.
const catalogCacheBytes = 16 << 20

func (x *Index) createTemporaryCatalog(ctx context.Context) (catalog.Catalog, error) {
	dir, err := node.NewTempDir()
	if err != nil {
		return nil, err
	}
	x.Dir = dir.Path
	x.OnClose(dir.Close)
	db, err := sqlite.Open(ctx, sqlite.Options{Path: dir.CatalogPath(), Create: true, CacheBytes: catalogCacheBytes})
	if err != nil {
		return nil, fmt.Errorf("create a temporary catalog: %w; set TMPDIR to a directory with free space", err)
	}
	return db, nil
}
