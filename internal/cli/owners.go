package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// shardFlags find whoever answers for a shard.
type shardFlags struct {
	readOnly bool // the command needs no write access to the catalog
	backend  backendFlags
	clientFlags

	epoch uint32
	look  func(ctx context.Context, t *tier) error // at the tier, before the owner is asked; nil: none
}

func (s *shardFlags) register(f *pflag.FlagSet) {
	s.backend.register(f)
	s.clientFlags.register(f, "", "comma-separated writer URLs (default: the owner's address from the catalog)")
	f.Uint32Var(&s.epoch, "epoch", 0, "use this closed epoch (default: the open epoch)")
}

// chain is the shard's of the epoch that was given; 0: the open one.
func (s *shardFlags) chain(shard segment.Shard) segment.Chain {
	return segment.Chain{Epoch: segment.Epoch(s.epoch), Shard: shard}
}

// withOwner runs f with a client that gets to the shard's owner: by the servers given, else
// by the chain row. Chains of closed epochs have none, and the catalog answers for them.
func (a *rowCommands) withOwner(cmd *cobra.Command, s *shardFlags, shard segment.Shard, f func(ctx context.Context, c *client.Client) error) error {
	ctx := cmd.Context()
	mode := node.ModeWrite
	if s.readOnly {
		mode = node.ModeRead
	}
	run := func(c *client.Client) error { return f(ctx, c) }
	return a.withRoute(ctx, target{backend: &s.backend, at: &s.clientFlags}, mode, run, func(via *route) error {
		c, err := a.ownerOf(ctx, via.tier, &s.caller, s.chain(shard))
		if err == nil && s.look != nil {
			err = s.look(ctx, via.tier)
		}
		if err != nil {
			return err
		}
		return asked(run(c))
	})
}

// ownerOf is a client of a chain's living owner. Epoch 0 is the newest.
func (a *app) ownerOf(ctx context.Context, t *tier, caller *callerFlags, chain segment.Chain) (*client.Client, error) {
	via, err := a.routeIn(ctx, t, caller, chain.Epoch)
	if err != nil {
		return nil, err
	}
	if chain.Epoch = via.Session.Epoch(); uint32(chain.Shard) >= via.Session.Shards() {
		return nil, usage("shard %d: epoch %d has the shards 0 to %d", chain.Shard, chain.Epoch, via.Session.Shards()-1)
	}
	address, closed, err := via.Session.Owner(ctx, chain)
	switch {
	case err != nil:
		return nil, err
	case closed:
		return via.Local()
	case address == "":
		return nil, &exitError{code: exitUnavailable, err: fmt.Errorf(
			"no writer is serving shard %d of epoch %d: start one; see strandline status", chain.Shard, chain.Epoch)}
	}
	return a.newClient(address, caller)
}

// epochOf is one epoch of a list; 0: the newest.
func epochOf(tops []catalog.Topology, epoch segment.Epoch) (catalog.Topology, error) {
	if len(tops) == 0 {
		return catalog.Topology{}, fmt.Errorf("this deployment has no epoch yet; start it with strandline up, writer or topology set")
	}
	if epoch == 0 {
		return node.Newest(tops), nil
	}
	if top := catalog.EpochIn(tops, epoch); top != nil {
		return *top, nil
	}
	return catalog.Topology{}, usage("--epoch %d: no such epoch; see strandline topology show", epoch)
}
