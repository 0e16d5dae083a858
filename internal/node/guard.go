package node

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// standbyLag is how far a PostgreSQL standby may lag before its readers call it stale.
const standbyLag = 3 * time.Second

// guard refuses a stale catalog, and makes reads fail if it becomes stale later.
func (n *Node) guard(ctx context.Context, mayBeStandby bool) error {
	n.Witness = witness.NewGuard(n.Catalog, n.Classes, n.log())
	if mayBeStandby {
		n.Witness.Lag = standbyLag
	}
	if db := n.Catalog.Server(); db.Remote() {
		n.Witness.ShareConnection()
		n.Witness.WatchIncarnations(db.Incarnations)
		n.Witness.Standby = func(ctx context.Context) bool {
			standby, err := db.IsStandby(ctx)
			return err == nil && standby
		}
	}
	if isDeferred(n.Classes[string(segment.ClassStandard)]) {
		n.Witness.Expect(n.lastUsed.mark())
	}
	n.Catalog = n.Witness.Share(n.Witness.Catalog())
	return n.Witness.Start(ctx)
}

// WatchCatalog keeps Stale current until the node is closed, even if nothing is read.
func (n *Node) WatchCatalog(ctx context.Context) {
	if n.Witness == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { n.Witness.Run(ctx) })
	n.OnClose(func() error {
		cancel()
		running.Wait()
		return nil
	})
}

// Stale returns the error of reads while the catalog is known to have lost commits.
func (n *Node) Stale() error {
	if n.Witness == nil {
		return nil
	}
	return n.Witness.Err()
}
