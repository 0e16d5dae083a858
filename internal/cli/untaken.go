package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier"
)

// takenWithin is how long running writers have to take their share of a new epoch: they hear
// of it within localtier.DefaultTopologyEvery, and open their shards then.
const (
	takenWithin = 3 * localtier.DefaultTopologyEvery
	// quietFor is how long none more is taken once some are, before the rest is told of.
	quietFor = 3 * time.Second
)

// untakenNow asks the catalog.
func untakenNow(ctx context.Context, cat catalog.Catalog) (u *health.Untaken, living int, err error) {
	now, err := cat.Now(ctx)
	if err != nil {
		return nil, 0, err
	}
	tops, err := cat.Topologies(ctx)
	if err != nil {
		return nil, 0, err
	}
	chains, err := cat.Chains(ctx)
	for i := range chains {
		if c := &chains[i]; !c.Closed && now.Before(c.LeaseEnd) {
			living++
		}
	}
	return health.UntakenOf(tops, chains, now), living, err
}

// noteUntaken tells who changed the topology which shards of the open epoch nobody has. Writers
// that are running get the time to take theirs.
func (a *configureCommands) noteUntaken(ctx context.Context, cat catalog.Catalog, running bool) error {
	left := -1
	for end := time.Now().Add(takenWithin); ; {
		u, _, err := untakenNow(ctx, cat)
		if err != nil || u == nil {
			return err
		}
		if n := len(u.Shards); n != left {
			if left >= 0 {
				end = time.Now().Add(quietFor)
			}
			left = n
		}
		if !running || time.Now().After(end) {
			fmt.Fprintf(a.err, "strandline: note: %s\n", u)
			return nil
		}
		if err := wakeup.Wait(ctx, node.DrainEvery); err != nil {
			return err
		}
	}
}
