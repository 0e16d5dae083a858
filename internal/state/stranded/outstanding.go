package stranded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/segment"
)

// afterRebuild is how long every shard counts as outstanding after a rebuild, which loses the marks.
const afterRebuild = 7 * 24 * time.Hour

// Outstanding is the shards for which a disk may have acknowledged rows that no running writer is
// about to publish. Their deletes must stay recorded by name.
type Outstanding struct {
	all    bool
	chains map[segment.Chain]bool
}

// Any reports whether there is such a shard.
func (o Outstanding) Any() bool { return o.all || len(o.chains) > 0 }

// Has reports whether a stream belongs to such a shard in any epoch.
func (o Outstanding) Has(stream string, epochs []catalog.Topology) bool {
	return o.all || slices.ContainsFunc(epochs, func(t catalog.Topology) bool {
		return o.chains[segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(stream, t.Shards)}]
	})
}

// OutstandingDisks reads the marks before the failovers, because Report turns one into the other.
func OutstandingDisks(ctx context.Context, cat catalog.Catalog) (Outstanding, error) {
	o, state := Outstanding{chains: map[segment.Chain]bool{}}, statetable.Of(cat)
	now, err := cat.Now(ctx)
	if err != nil {
		return o, err
	}
	rebuilt, err := state.GetState(ctx, statetable.Generation)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return o, err
	}
	o.all = err == nil && now.Sub(rebuilt.Updated) < afterRebuild
	marks, err := holders(ctx, state, statetable.Local)
	var rows []catalog.ChainRow
	if len(marks) > 0 {
		rows, err = cat.Chains(ctx)
	}
	if err != nil {
		return o, err
	}
	for _, h := range marks {
		i := slices.IndexFunc(rows, func(row catalog.ChainRow) bool { return row.Chain == h.Chain() })
		if i < 0 || !h.isPublishing(&rows[i], now) {
			o.chains[h.Chain()] = true
		}
	}
	failovers, err := List(ctx, state)
	for i := range failovers {
		o.chains[failovers[i].Chain()] = true
	}
	return o, err
}

// isPublishing reports whether h owns its chain, and has no backlog from before a restart.
func (h Holder) isPublishing(row *catalog.ChainRow, now time.Time) bool {
	return h.Writer == row.Owner && now.Before(row.LeaseEnd) && max(h.Term, row.LastTerm) >= row.Term
}

// MayResume reports whether a restart can still publish acknowledged rows in a chain: those of its
// owner, or of the previous one if the takeover did not get as far as its first slot.
func MayResume(ctx context.Context, state catalog.StateStore, row *catalog.ChainRow) (bool, error) {
	marks, err := holders(ctx, state, statetable.Local+row.Chain.String())
	return slices.ContainsFunc(marks, func(h Holder) bool { return h.Writer == row.Owner || row.LastTerm < row.Term }), err
}

func holders(ctx context.Context, state catalog.StateStore, prefix string) ([]Holder, error) {
	records, err := catalog.AllState(ctx, state, prefix)
	if err != nil {
		return nil, fmt.Errorf("list the writers with local rows: %w", err)
	}
	marks := make([]Holder, len(records))
	for i, r := range records {
		if err := json.Unmarshal(r.Value, &marks[i]); err != nil {
			return nil, unreadable(r.Key, err)
		}
	}
	return marks, nil
}
