package main

import (
	"context"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/protocol/httpapi"
	"github.com/strandline/strandline/internal/protocol/inproc"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/service/node"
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
func (a *app) withOwner(cmd *cobra.Command, s *shardFlags, shard segment.Shard, f func(ctx context.Context, c *client.Client) error) (err error) {
	ctx := cmd.Context()
	if s.server != "" {
		c, err := a.newClient(s.server, &s.caller)
		if err != nil {
			return err
		}
		return asked(f(ctx, c))
	}
	mode := node.ModeWrite
	if s.readOnly {
		mode = node.ModeRead
	}
	t, err := s.backend.open(ctx, mode)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	c, err := a.ownerOf(ctx, t, &s.caller, s.chain(shard))
	if err != nil {
		return err
	}
	if s.look != nil {
		if err := s.look(ctx, t); err != nil {
			return err
		}
	}
	return asked(f(ctx, c))
}

// ownerOf is a client of a chain's living owner. Epoch 0 is the newest.
func (a *app) ownerOf(ctx context.Context, t *tier, caller *callerFlags, chain segment.Chain) (*client.Client, error) {
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	top, err := epochOf(tops, chain.Epoch)
	if err != nil {
		return nil, err
	}
	if uint32(chain.Shard) >= top.Shards {
		return nil, usage("shard %d: epoch %d has the shards 0 to %d", chain.Shard, top.Epoch, top.Shards-1)
	}
	row, err := t.Catalog.Chain(ctx, segment.Chain{Epoch: top.Epoch, Shard: chain.Shard})
	if err != nil {
		return nil, err
	}
	if row.Closed {
		return catalogClient(t, top)
	}
	now, err := t.Catalog.Now(ctx)
	if err != nil {
		return nil, err
	}
	if !live(&row, now) {
		return nil, &exitError{code: exitUnavailable, err: fmt.Errorf(
			"no writer is serving shard %d of epoch %d: start one; see strandline status", chain.Shard, top.Epoch)}
	}
	return a.newClient(row.Address, caller)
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

// commandBroker returns a broker on the catalog and bucket, in one epoch.
func commandBroker(t *tier, top catalog.Topology) (*broker.Broker, error) {
	b, err := broker.New(t.Node, broker.RoleCommand, broker.Options{})
	if err == nil {
		b.Serve(nil, top)
	}
	return b, err
}

// commandSession is a session of commandBroker in an epoch; 0 is the newest.
func commandSession(ctx context.Context, t *tier, epoch segment.Epoch) (*broker.Session, []catalog.Topology, error) {
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return nil, nil, err
	}
	top, err := epochOf(tops, epoch)
	if err != nil {
		return nil, nil, err
	}
	b, err := commandBroker(t, top)
	if err != nil {
		return nil, nil, err
	}
	return b.As(broker.Caller{}), tops, nil
}

// catalogClient lets a command use the same calls with and without --server.
func catalogClient(t *tier, top catalog.Topology) (*client.Client, error) {
	b, err := commandBroker(t, top)
	if err != nil {
		return nil, err
	}
	transport := inproc.Transport{Handler: httpapi.Handler(httpapi.Deps{Broker: b})}
	return client.New(client.Config{URL: "http://catalog", HTTP: &http.Client{Transport: transport}, Patience: followPatience})
}
