package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// An erasure searches only published rows, so it first has the owners publish theirs. It pauses no
// append, and never takes a shard, which would quarantine rows unsearched.

var errOwnersChanging = errors.New("nothing was erased, because the shards keep changing their owners; retry")

// publish returns once the catalog has every row of the selection that was acknowledged before the call.
func (e *erasing) publish(ctx context.Context) error {
	takeovers := e.newTakeovers(false)
	return takeovers.run(ctx, func() error {
		for began := time.Now(); ; {
			e.Session = takeovers.currentSession()
			err := e.flushHolders(ctx)
			_, unreachable := errors.AsType[*UnreachableError](err)
			if moving := unreachable || errors.Is(err, localtier.ErrClosed); !moving || time.Since(began) > e.HoldLimit() {
				return err
			}
			if wakeup.Sleep(ctx, holdPoll) != nil {
				return err
			}
		}
	})
}

// flushHolders is one attempt of publish.
func (e *erasing) flushHolders(ctx context.Context) error {
	before, err := e.selectedHolders(ctx)
	if err != nil {
		return err
	}
	if len(before) == 0 {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(before), func(h holder) bool { return e.serves(ctx, h.chain) })
	if err := e.checkFlushable(others); err != nil {
		return err
	}
	scope := FlushScope{Shards: map[segment.Shard]bool{}}
	for _, h := range before {
		scope.Shards[h.chain.Shard] = true
	}
	if _, err := e.flushAll(ctx, scope); err != nil {
		e.noteSilent(ctx, others)
		return cmp.Or(e.checkFlushable(others), err)
	}
	after, err := e.selectedHolders(ctx)
	if err != nil {
		return err
	}
	for _, h := range after {
		// A new owner may have yet to publish the mirrored rows of the old one.
		if !slices.ContainsFunc(before, func(old holder) bool { return old.chain == h.chain && old.term == h.term }) {
			return &UnreachableError{Cause: errOwnersChanging, Undelivered: true}
		}
	}
	return nil
}

// checkFlushable returns nil if this process can ask all these holders to publish.
func (e *erasing) checkFlushable(holders []holder) error {
	if i := slices.IndexFunc(holders, e.leavingEpoch); i >= 0 {
		return errLeavingEpoch(holders[i].chain.Shard)
	}
	if i := slices.IndexFunc(holders, e.mayAsk); i >= 0 && (e.writer == nil || !e.Forwards()) {
		return holders[i].referral(e.q.Stream)
	}
	if unreachable := slices.DeleteFunc(slices.Clone(holders), e.mayAsk); len(unreachable) > 0 {
		return outOfReach(unreachable)
	}
	return nil
}

// noteSilent finds the owners that have made a flush fail.
func (e *erasing) noteSilent(ctx context.Context, holders []holder) {
	var probed []string
	for _, h := range holders {
		if slices.Contains(probed, h.owner) || ctx.Err() != nil {
			continue
		}
		probed = append(probed, h.owner)
		probing, cancel := context.WithTimeout(ctx, e.Delays().ForCatalog(probeTime))
		if !e.peers.remote.Responds(probing, h.owner) {
			e.NoteUnreachable(h.owner, errOwnerSilent)
		}
		cancel()
	}
}

func (e *erasing) selectedHolders(ctx context.Context) ([]holder, error) {
	holders, err := e.holders(ctx, nil)
	if err != nil {
		return nil, err
	}
	selects, err := e.selectedChains(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(holders, func(h holder) bool { return !selects(h.chain) }), nil
}

// selectedChains reports whether a chain can have rows of the selection.
func (e *erasing) selectedChains(ctx context.Context) (func(segment.Chain) bool, error) {
	epochs, err := e.catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	return func(c segment.Chain) bool {
		top := catalog.EpochIn(epochs, c.Epoch)
		if e.q.Prefix != nil || top == nil {
			return true
		}
		return slices.ContainsFunc(e.named, func(stream string) bool { return segment.ShardOf(stream, top.Shards) == c.Shard })
	}, nil
}
