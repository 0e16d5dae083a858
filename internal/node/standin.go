package node

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/objstore"
)

// StandIn returns a node with n's limits and checks that works on copies of its catalog and buckets.
// It has no access to the originals. Closing it does not close the copies.
func (n *Node) StandIn(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (*Node, error) {
	s := &Node{
		Catalog: cat, Direct: cat, Classes: classes, Reads: classes, Deployment: n.Deployment,
		Logger: n.log().With("dry_run", true), Now: n.Now, NewID: n.NewID, heap: n.heap, standsIn: true,
	}
	if err := s.guard(ctx, false); err != nil {
		return nil, err
	}
	s.Catalog = journal.New(s.Catalog, classes).Catalog()
	return s, nil
}
