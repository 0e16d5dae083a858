package reap

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// place is where a chain's slots stand.
type place struct {
	chain segment.Chain
	class segment.Class
	set   objstore.Set
}

// topologies is what says where.
type topologies interface {
	Topologies(ctx context.Context) ([]catalog.Topology, error)
}

// placeOf looks the chain's bucket set up. Fewer stores than the epoch was made
// with would leave copies behind.
func placeOf(ctx context.Context, cat topologies, classes objstore.Classes, chain segment.Chain) (place, error) {
	all, err := cat.Topologies(ctx)
	if err != nil {
		return place{}, err
	}
	top := catalog.EpochIn(all, chain.Epoch)
	if top == nil {
		return place{}, fmt.Errorf("%w: topology of epoch %d", catalog.ErrNotFound, chain.Epoch)
	}
	set, err := classes.Set(string(top.Class))
	if err != nil {
		return place{}, err
	}
	// Another epoch of the class may need more buckets than this one.
	known := slices.ContainsFunc(all, func(t catalog.Topology) bool { return t.Class == top.Class && len(t.Buckets) == len(set) })
	if n := len(top.Buckets); n > len(set) || n > 0 && !known {
		return place{}, fmt.Errorf("%w: epoch %d was made with %d buckets of class %s, %d are configured: list all of them in --store %s",
			objstore.ErrInvalid, chain.Epoch, n, top.Class, len(set), top.Class)
	}
	return place{chain: chain, class: top.Class, set: set}, nil
}
