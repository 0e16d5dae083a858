package sim

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// continuityPlants lose producers or consumers' rows at a takeover or reshard.
func continuityPlants() []Plant {
	plant := func(name string, rule Rule, hooks Hooks) Plant {
		return Plant{
			Name: "continuity: " + name, Rules: []Rule{rule},
			tune:  func(cfg *Config) { cfg.Reshards, cfg.Span, cfg.Events, cfg.Rollback = 2, 90*time.Second, 4, false },
			plant: func(cfg *Config) { cfg.Hooks = hooks },
		}
	}
	return []Plant{
		plant("producers not saved before slots are deleted", ruleRetry, Hooks{
			Requests: func(_ string, d objstore.Driver) objstore.Driver { return dropsRecords{d, segment.ProducersPrefix} },
		}),
		{
			Name: "continuity: producer checkpoints not written", Rules: []Rule{ruleRetry},
			tune: func(cfg *Config) { *cfg = cfg.Recommended().WithSmallWindow() },
			plant: func(cfg *Config) {
				cfg.Hooks.Requests = func(_ string, d objstore.Driver) objstore.Driver {
					return dropsRecords{d, producerwindow.Key(segment.Chain{Epoch: 1})}
				}
			},
		},
		plant("producers of the first epoch not read", ruleRetry, Hooks{
			Above: func(name string, c catalog.Catalog) catalog.Catalog {
				if name == emptyMachine {
					return hidesFirstEpoch{c}
				}
				return c
			},
		}),
		plant("consumer keeps to its shard number", ruleBacklog, Hooks{Backlog: func(p *broker.BacklogPlan, c segment.Chain) {
			p.Chains = slices.DeleteFunc(p.Chains, func(row catalog.ChainRow) bool { return row.Shard != c.Shard })
		}}),
		plant("consumer reads the newest epoch first", ruleBacklog, Hooks{Backlog: func(p *broker.BacklogPlan, _ segment.Chain) {
			slices.Reverse(p.Chains)
		}}).in(scripted(rowsInTwoClosedEpochs)),
	}
}

// hidesFirstEpoch omits a closed first epoch from what a writer reads while it opens its shards.
type hidesFirstEpoch struct{ catalog.Catalog }

func (c hidesFirstEpoch) Topologies(ctx context.Context) ([]catalog.Topology, error) {
	all, err := c.Catalog.Topologies(ctx)
	return slices.DeleteFunc(all, func(t catalog.Topology) bool { return t.Epoch == 1 && t.State == catalog.TopologyClosed }), err
}
