package txn

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

// CheckTime is how long a running coordinator may take to check its lanes after a failover.
const CheckTime = 5 * time.Second

// AwaitsCheck reports whether a recent failover has left one of the shard's lanes in doubt. Only the
// current coordinator can end that doubt without fencing the lane's producers.
func AwaitsCheck(ctx context.Context, cat catalog.Catalog, o Owner) (bool, error) {
	used, err := o.hasLanes(ctx, cat)
	if err != nil {
		return false, err
	}
	if !used {
		return false, nil
	}
	rule, err := lostcommits.Read(ctx, cat)
	if err != nil {
		return false, err
	}
	heads, _, err := readLanes(ctx, cat)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(o.usedLanes(heads), func(h Head) bool {
		u := currentUpdate(cat, h, heads.Now, rule)
		return u.InDoubt() && u.Now.Sub(u.Head.SessionSince) < CheckTime
	}), nil
}

// ReleaseLanes releases the lanes of a shard that its owner no longer serves. A failover before the
// next owner's takeover then fences nobody.
func ReleaseLanes(ctx context.Context, cat catalog.Catalog, o Owner) error {
	return o.changeLanes(ctx, cat, func(u *Update) []catalog.StateChange {
		u.Release()
		if !u.Changed() {
			return nil
		}
		return u.Changes()
	})
}
