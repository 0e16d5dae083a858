package catalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/segment"
)

// ErrOwnerChanged refuses a trim or delete whose shard has changed its owner since the caller checked
// it; see WhileOwners. Nothing was changed. It is also ErrConflict.
var ErrOwnerChanged = fmt.Errorf("%w: the shard has changed its owner", ErrConflict)

// Owners has the terms of the open chains at one moment. During a reshard, two epochs have some.
type Owners struct {
	newest segment.Epoch
	shards map[segment.Epoch]uint32
	open   map[segment.Chain]segment.Term
}

// OwnersOf takes the rows of all chains.
func OwnersOf(rows []ChainRow) Owners {
	o := Owners{shards: map[segment.Epoch]uint32{}, open: map[segment.Chain]segment.Term{}}
	for i := range rows {
		row := &rows[i]
		o.newest = max(o.newest, row.Epoch)
		o.shards[row.Epoch]++
		if !row.Closed {
			o.open[row.Chain] = row.Term
		}
	}
	return o
}

// chainsOf returns the chains that can take rows of some streams, in order. A stream without an open
// chain can only continue in the next epoch, whose first chain then represents it.
func (o Owners) chainsOf(streams []string) []segment.Chain {
	chains := map[segment.Chain]bool{}
	for _, stream := range streams {
		anyOpen := false
		for epoch, shards := range o.shards {
			c := segment.Chain{Epoch: epoch, Shard: segment.ShardOf(stream, shards)}
			if _, open := o.open[c]; open {
				chains[c], anyOpen = true, true
			}
		}
		if !anyOpen {
			chains[segment.Chain{Epoch: o.newest + 1}] = true
		}
	}
	return slices.SortedFunc(maps.Keys(chains), segment.CompareChains)
}

type ownersKey struct{}

// WhileOwners makes the trims and deletes that are called with the context fail with ErrOwnerChanged
// once another term has begun in the shard of one of their streams. A caller that stalls before its
// commit therefore cannot delete the rows of a later owner.
func WhileOwners(ctx context.Context, o Owners) context.Context {
	return context.WithValue(ctx, ownersKey{}, o)
}

// CheckOwners enforces WhileOwners in the transaction of a trim or delete. The rows that lock returns
// must stay unchanged until the commit.
func CheckOwners(ctx context.Context, streams []string, lock func(segment.Chain) (ChainRow, error)) error {
	o, bound := ctx.Value(ownersKey{}).(Owners)
	if !bound {
		return nil
	}
	for _, c := range o.chainsOf(streams) { // in order, so that two deletes cannot wait for each other's locks
		term, existed := o.open[c]
		row, err := lock(c)
		if !existed && errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		if !existed || row.Closed || row.Term != term {
			return fmt.Errorf("%w: chain %s", ErrOwnerChanged, c)
		}
	}
	return nil
}
