package sim

import (
	"context"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/mirror/acklevel"
)

// losesZone kills one of three writers with a database that loses commits, although it is declared lossless.
func losesZone(cfg *Config) {
	onlyTransactions(cfg)
	failsOver(cfg)
	cfg.lossless, cfg.auto, cfg.Writers, cfg.load.minAck = true, true, 3, acklevel.Mirrored
	cfg.SegmentAge, cfg.load.diesWithCatalog = time.Minute, true
	cfg.failoverAt, cfg.failoverSteps = "AppendMirror", 200 // enough for a heartbeat of every writer
}

// maintenancePlants are bugs that routine database maintenance reveals.
func maintenancePlants() []Plant {
	plant := func(name string, rule Rule, bug, tune func(*Config)) Plant {
		return Plant{Name: "maintenance: " + name, Rules: []Rule{rule}, plant: bug, tune: func(cfg *Config) {
			onlyTransactions(cfg)
			cfg.strict, cfg.lossless, cfg.auto, cfg.load.minAck = true, true, true, acklevel.Mirrored
			cfg.Span, cfg.txns.readers = 50*time.Second, 0
			cfg.maintenance = maintenanceLoad{outage: time.Second, writers: []writerFate{writersRun}}
			tune(cfg)
		}}
	}
	losingEnds := func(cfg *Config, from string) {
		cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return savesNoEnd{c, from} }
	}
	return []Plant{
		plant("records are deleted before their end is saved", ruleNoSkip, func(cfg *Config) { losingEnds(cfg, "topic.SaveEnds") }, func(cfg *Config) {
			losingEnds(cfg, "(*Shard).SaveEnds") // a delete must not depend on the owner's saves
			cfg.load.hastyDeletes, cfg.load.ownerCrashes, cfg.txns.producers = 100, 1, 0
		}),
		plant("a restart is taken for a failover", ruleNoFencing, func(cfg *Config) { cfg.Hooks.NewTimeline = true }, func(cfg *Config) {
			cfg.lossless, cfg.maintenance.restarts, cfg.maintenance.writers = false, 1, []writerFate{allWritersDie}
			cfg.txns.producers, cfg.txns.think = 4, 30*time.Second
		}),
		plant("the declaration is ignored", ruleNoSkip, func(cfg *Config) { cfg.Hooks.Undeclared = true }, func(cfg *Config) {
			cfg.maintenance.promotions, cfg.maintenance.writers, cfg.txns.producers = 1, []writerFate{oneWriterDies}, 0
		}),
		plant("a timeout counts an outage", ruleOutage, func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog {
				return misreadsState{c, "", `"attended"`, `"other"`}
			}
		}, func(cfg *Config) {
			cfg.maintenance.restarts, cfg.maintenance.outage, cfg.txns.producers, cfg.txns.think = 2, 30*time.Second, 4, 10*time.Second
		}),
		{Name: "maintenance: lost heartbeats are not reported", Rules: []Rule{ruleUnreported}, tune: losesZone, plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog {
				return dropsState{c, statetable.SessionLoss}
			}
		}},
		plant("reads are not confirmed", ruleStable, func(cfg *Config) { cfg.Hooks.UnconfirmedReads = true }, func(cfg *Config) {
			cfg.maintenance.disconnects, cfg.txns.readers = 3, 2
		}),
	}
}

// savesNoEnd drops the ends of partitions that a function saves, and reports success.
type savesNoEnd struct {
	catalog.Catalog
	from string
}

func (c savesNoEnd) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if strings.HasPrefix(changes[0].Key, topic.EndKey("")) && calledFrom(c.from) {
		return make([]catalog.StateRecord, len(changes)), nil
	}
	return c.Catalog.UpdateState(ctx, changes...)
}
