package sim

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	ruleReshard Rule = "reshard"
	// reshardDrain is shorter than the lease, so that a dead writer's shards are stolen.
	reshardDrain = 10 * time.Second
	maxEpochs    = 5
)

// epochConstants are what an operator can request of a new epoch.
type epochConstants struct {
	shards uint32
	settle bool
}

func constantsOf(t *catalog.Topology) epochConstants { return epochConstants{t.Shards, t.Settle} }

func (c epochConstants) change() node.Change {
	return node.Change{Epoch: func(t catalog.Topology) (catalog.Topology, error) {
		t.Shards, t.Settle = c.shards, c.settle
		return t, nil
	}}
}

// operatorReshard runs `topology set`. If another change is unfinished, it completes that one,
// as the error message advises.
func (s *Sim) operatorReshard() {
	want := epochConstants{1 + uint32(s.rng.IntN(2)), s.rng.IntN(5) > 0}
	all := s.epochs()
	if last := &all[len(all)-1]; len(all) >= maxEpochs {
		want = constantsOf(last)
	} else if want == constantsOf(last) {
		want.shards = 3 - want.shards
	}
	s.operate("reshard", 8, func(ctx context.Context, p *process) error {
		err := p.reshard(ctx, want.shards, want.settle)
		if unfinished := (*node.UsageError)(nil); errors.As(err, &unfinished) {
			if all, err := p.catalog.Topologies(ctx); err == nil {
				want = constantsOf(&all[len(all)-1])
			}
		}
		return err
	})
}

// reshard runs the product's reshard in this process.
func (p *process) reshard(ctx context.Context, shards uint32, settle bool) error {
	want := epochConstants{shards, settle}
	p.resharding.Store(&want)
	r := &node.Reshard{
		Node: p.node(), Drain: reshardDrain + p.sim.cfg.extraDrain, Cut: p.cut,
		Config:    p.configWithoutDisk(),
		AfterStep: func(step string) error { return p.cut(localtier.Step("reshard " + step)) },
	}
	if planted := p.sim.cfg.Hooks.Reshard; planted != nil {
		return planted(ctx, r, want.change())
	}
	return r.Run(ctx, want.change())
}

// configWithoutDisk is for a command that fences chains.
func (p *process) configWithoutDisk() localtier.Config {
	return localtier.Config{WAL: wal.Config{NewUUID: p.newUUID, Rounds: wal.NewRounds(1)}, LeaseTime: p.sim.cfg.Lease, MinFreeDisk: -1, Jitter: p.jitter}
}

// resharded checks a catalog change made by a reshard.
func (k *checker) resharded(v memory.View, c *call) {
	if c.p == nil || c.p.resharding.Load() == nil {
		return
	}
	var previous *catalog.Topology
	for t := range v.Topologies() {
		if t.State == catalog.TopologyClosing && k.closing[t.Epoch].IsZero() {
			k.closing[t.Epoch] = time.Now()
		}
		if previous != nil && (previous.State == catalog.TopologyOpening || t.State != catalog.TopologyOpening && previous.State != catalog.TopologyClosed) {
			k.violated(ruleReshard, "epoch %d is %s while epoch %d is %s", t.Epoch, t.State, previous.Epoch, previous.State)
		}
		if c.what == "cat SetTopologyState" && c.key == keyOf(t.Epoch, catalog.TopologyOpening, catalog.TopologyOpen) {
			if want := *c.p.resharding.Load(); want != constantsOf(t) {
				k.violated(ruleReshard, "%s requested %+v and opened epoch %d with %+v", c.p.name, want, t.Epoch, constantsOf(t))
			}
			if _, _, ok := k.sim.mem.body(segment.TopologyKey(t.Epoch)); !ok {
				k.violated(ruleReshard, "epoch %d opened without a record in the bucket", t.Epoch)
			}
		}
		previous = t
	}
	if c.what != "cat AcquireChain" {
		return
	}
	for row := range v.Chains() {
		switch since := k.closing[row.Epoch]; {
		case !strings.HasPrefix(c.key, row.Chain.String()+" "):
		case since.IsZero():
			k.violated(ruleReshard, "chain %s was taken over before its epoch began closing", row.Chain)
		case strings.HasSuffix(c.key, "steal true") && time.Since(since) < reshardDrain:
			k.violated(ruleReshard, "chain %s was stolen %v into a drain of %v", row.Chain, time.Since(since), reshardDrain)
		case strings.HasSuffix(c.key, "steal true") && time.Since(since) < reshardDrain+k.sim.cfg.extraDrain:
			// The owner is silent, and must hold no local rows.
			k.preempted = append(k.preempted, termOf{row.Chain, row.Term - 1})
			k.stranded(k.model.records)
		}
	}
}
