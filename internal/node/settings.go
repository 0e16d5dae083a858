package node

import (
	"context"
	"os"
	"path/filepath"
	"sync"

	"github.com/strandline/strandline/objstore"
)

// bare returns the driver inside this package's wrappers.
func bare(d objstore.Driver) objstore.Driver {
	for {
		switch w := d.(type) {
		case CachedDriver:
			d = w.Uncached()
		case unclosed:
			d = w.Driver
		case *unverified:
			d = w.Driver
		case *away:
			d = w.Driver
		default:
			return d
		}
	}
}

func (a *away) Settings(ctx context.Context) (objstore.Settings, error) {
	if err := a.reach(ctx); err != nil {
		return objstore.Settings{}, err
	}
	return a.Driver.Settings(ctx)
}

// tolerateVersioning makes Check report versioning instead of refusing it, if the directory has
// been a writer's before. It may hold acknowledged rows, which only this writer can publish.
func (c *Config) tolerateVersioning(n *Node) {
	if used, _ := os.ReadDir(filepath.Join(c.Dir, WriterDir)); len(used) == 0 {
		return
	}
	cat := n.Catalog
	var reported sync.Map // a check is repeated while it is inconclusive
	c.use.Tolerate = func(ctx context.Context, store, detail string) {
		if _, again := reported.LoadOrStore(store, true); again {
			return
		}
		n.log().Error("the bucket keeps deleted data; starting anyway, because this disk may hold unpublished rows", "store", store, "detail", detail)
		if err := cat.Audit(ctx, "versioning", store, store+": "+detail); err != nil {
			n.log().Warn("could not record the versioning alarm", "error", err)
		}
	}
}
