package sim

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// reshardPlants each remove one guard of node.Reshard.
func reshardPlants() []Plant {
	plant := func(name string, rule Rule, hooks Hooks) Plant {
		return Plant{
			Name: "reshard " + name, Rules: []Rule{rule},
			tune:  func(cfg *Config) { cfg.Reshards, cfg.Span, cfg.Events, cfg.Rollback = 4, time.Minute, 4, false },
			plant: func(cfg *Config) { cfg.Hooks = hooks },
		}
	}
	edited := func(edit func(*node.Reshard, *node.Plan)) Hooks {
		return Hooks{Reshard: func(ctx context.Context, r *node.Reshard, c node.Change) error {
			plan, err := r.Plan(ctx, c)
			if err != nil || plan.Next == nil {
				return err
			}
			edit(r, &plan)
			return r.Apply(ctx, plan)
		}}
	}
	skips := func(state catalog.TopologyState) Hooks {
		return Hooks{Above: func(_ string, c catalog.Catalog) catalog.Catalog { return skipsState{c, state} }}
	}
	return []Plant{
		plant("without a drain", ruleReshard, edited(func(r *node.Reshard, _ *node.Plan) { r.Drain = 0 })),
		plant("without notifying writers", ruleReshard, skips(catalog.TopologyClosing)),
		plant("that leaves the old epoch closing", ruleReshard, skips(catalog.TopologyClosed)),
		// The catalog refuses to open the epoch, so the change never completes.
		plant("without closing the chains", "end", edited(func(_ *node.Reshard, p *node.Plan) { p.Close = nil })),
		plant("that starts over instead of resuming", ruleReshard, edited(func(_ *node.Reshard, p *node.Plan) {
			if len(p.Close) > 0 && p.Close[0].State == catalog.TopologyClosing {
				p.Next.Epoch++
			}
		})),
		plant("that resumes a different change", ruleReshard, Hooks{Reshard: resumesAnyChange}).in(scripted(reshardDuringAnother)),
		plant("without a record in the bucket", ruleReshard, Hooks{Requests: func(name string, d objstore.Driver) objstore.Driver {
			if strings.HasPrefix(name, "op") {
				return dropsRecords{d, segment.TopologyPrefix}
			}
			return d
		}}).in(scripted(rowsInTwoClosedEpochs)),
	}
}

func resumesAnyChange(ctx context.Context, r *node.Reshard, c node.Change) error {
	return r.Run(ctx, node.Change{Epoch: func(last catalog.Topology) (catalog.Topology, error) {
		if last.State == catalog.TopologyOpening {
			return last, nil
		}
		return c.Epoch(last)
	}})
}

// skipsState reports success for one state change without making it.
type skipsState struct {
	catalog.Catalog
	state catalog.TopologyState
}

func (c skipsState) SetTopologyState(ctx context.Context, e segment.Epoch, from, to catalog.TopologyState) (catalog.Topology, error) {
	if to != c.state {
		return c.Catalog.SetTopologyState(ctx, e, from, to)
	}
	all, err := c.Topologies(ctx)
	if err != nil {
		return catalog.Topology{}, err
	}
	t := *catalog.EpochIn(all, e)
	t.State = to
	return t, nil
}

type dropsRecords struct {
	objstore.Driver
	prefix string
}

func (d dropsRecords) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	if strings.HasPrefix(key, d.prefix) {
		return objstore.Info{Key: key, Size: size}, nil
	}
	return d.Driver.Put(ctx, key, body, size, o)
}
