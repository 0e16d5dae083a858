package sim

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// cleaningPlants are bugs in compacted topics. Random runs find them all.
func cleaningPlants() []Plant {
	plant := func(name string, rule Rule, hooks Hooks, tunes ...func(*Config)) Plant {
		return Plant{Name: "cleaning: " + name, Rules: []Rule{rule}, plant: func(cfg *Config) { cfg.Hooks = hooks }, tune: func(cfg *Config) {
			*cfg = cfg.WithTopics().WithCleaning()
			cfg.load, cfg.clean = topicLoad{outage: 20 * time.Second}, cleanLoad{keys: 3, tombstones: 40, maxLag: 20 * time.Second, keyBytes: 4 << 10}
			cfg.Events, cfg.Reshards, cfg.Losses, cfg.Shards, cfg.Buckets, cfg.Auditors = 0, 0, 0, 1, 1, 1
			cfg.Span, cfg.Pace, cfg.Lease, cfg.Rates = time.Minute, time.Hour, 6*time.Second, Rates{Wait: 4, Refused: 2, Lost: 2}
			cfg.auto, cfg.mirror, cfg.mirrorMax, cfg.Rollback, cfg.Drop = false, false, 0, false, false
			for _, tune := range tunes {
				tune(cfg)
			}
		}}
	}
	misreading := func(from, text, as string) Hooks {
		return Hooks{Above: func(_ string, c catalog.Catalog) catalog.Catalog {
			return misreadsState{c, from, text, as}
		}}
	}
	const auditor = "(*CompactedList).Load"
	return []Plant{
		plant("two keys have one hash", ruleLastValue, Hooks{Key: func(key []byte) []byte { return bytes.ReplaceAll(key, []byte("2"), []byte("3")) }}),
		plant("an older value is overlooked", ruleTombstone, Hooks{Above: func(_ string, c catalog.Catalog) catalog.Catalog {
			return hidesFirstRef{c}
		}}),
		plant("a rebuild chooses an uncleaned copy", ruleTombstone, Hooks{Requests: func(_ string, d objstore.Driver) objstore.Driver {
			return hidesCleanedPacks{d}
		}}, func(cfg *Config) {
			cfg.Reshards, cfg.clean.keys, cfg.clean.slowUploads, cfg.load.dropsLast = 3, 6, 70, true
			cfg.PartSize, cfg.Span = 1<<20, 80*time.Second
		}),
		plant("a compact topic expires", rulePolicy, misreading("", fmt.Sprint(int64(topic.Never)), fmt.Sprint(int64(time.Second)))),
		plant("every topic is cleaned", rulePolicy, misreading(auditor, `"delete"`, `"compact"`)),
		plant("the minimum lag is ignored", rulePolicy, misreading(auditor, topic.MinLagConfig, "other"), func(cfg *Config) { cfg.clean.minLag = cfg.clean.maxLag }),
		plant("the maximum lag is ignored", ruleErased, misreading(auditor, topic.MaxLagConfig, "other"), func(cfg *Config) { cfg.clean.tombstones, cfg.clean.dirtyRatio = 0, 1 }),
		plant("tombstones are dropped early", ruleTombstone, misreading(auditor, `"300000"`, `"0"`), func(cfg *Config) {
			cfg.clean.deleteRetention, cfg.clean.replayers, cfg.Span = 300*time.Second, 40, 200*time.Second
		}),
		plant("salvage replaces newer values", ruleLastValue, misreading(".KeepsLastValues", `"compact"`, `"delete"`), func(cfg *Config) {
			cfg.load.ownerCrashes, cfg.Span, cfg.Auditors = 2, 90*time.Second, 0
		}),
	}
}

// misreadsState replaces a text in the state records that one function reads, or that all do.
type misreadsState struct {
	catalog.Catalog
	from, text, as string
}

func (c misreadsState) edit(r *catalog.StateRecord) {
	if bytes.Contains(r.Value, []byte(c.text)) && calledFrom(c.from) {
		r.Value = bytes.ReplaceAll(r.Value, []byte(c.text), []byte(c.as))
	}
}

func (c misreadsState) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	r, err := c.Catalog.GetState(ctx, key)
	c.edit(&r)
	return r, err
}

func (c misreadsState) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	return memory.Unbatched(c).GetStates(ctx, keys)
}

func (c misreadsState) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	for i := range page.Records {
		c.edit(&page.Records[i])
	}
	return page, err
}

// hidesCleanedPacks leaves the first epoch's cleaned packs out of a listing of the whole bucket.
type hidesCleanedPacks struct{ objstore.Driver }

func (d hidesCleanedPacks) List(ctx context.Context, prefix, after, token string, limit int) (objstore.Page, error) {
	page, err := d.Driver.List(ctx, prefix, after, token, limit)
	page.Objects = slices.DeleteFunc(page.Objects, func(o objstore.Info) bool {
		key, _ := segment.ParseKey(o.Key) // other keys stay
		return prefix == "" && key.Chain.Epoch == 1 && key.ID >= catalog.CleanedPackIDs
	})
	return page, err
}

// hidesFirstRef tells the cleaner that a partition's first ref is trimmed.
type hidesFirstRef struct{ catalog.Catalog }

func (c hidesFirstRef) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	plans, err := c.Catalog.PlanStreams(ctx, requests)
	for i := range plans {
		if p := &plans[i]; len(p.Refs) > 1 && calledFrom("(*shardPass).plan") {
			p.Refs, p.LiveFrom = p.Refs[1:], p.Refs[1].FirstPos()
		}
	}
	return plans, err
}
