package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// erasurePlants each break one step of an erasure.
func erasurePlants() []Plant {
	plant := func(name string, rules []Rule, hooks Hooks, tunes ...func(*Config)) Plant {
		return Plant{Name: "erasure: " + name, Rules: rules, plant: func(cfg *Config) { cfg.Hooks = hooks }, tune: func(cfg *Config) {
			cfg.Rollback, cfg.Drop, cfg.Writers, cfg.Auditors, cfg.Readers, cfg.Pace = false, false, 1, 1, 3, 8*time.Second
			for _, tune := range tunes {
				tune(cfg)
			}
			cfg.erases, cfg.Events, cfg.Reshards, cfg.Losses, cfg.Shards, cfg.Span, cfg.Rates = true, 0, 0, 0, 1, 80*time.Second, Rates{}
		}}
	}
	above := func(wrap func(role string, c catalog.Catalog) catalog.Catalog) Hooks { return Hooks{Above: wrap} }
	read, receipt := []Rule{ruleErasedRead}, []Rule{ruleReceipt}
	return []Plant{
		plant("readers learn of it ten seconds late", read, above(func(role string, c catalog.Catalog) catalog.Catalog {
			if role[0] != 'r' {
				return c
			}
			return &delaysErasures{Catalog: c}
		})),
		plant("the owner does not publish first", read, Hooks{Writer: func(w broker.Writer) broker.Writer { return skipsFlush{w} }}, func(cfg *Config) {
			cfg.localOnly, cfg.SegmentAge = true, 20*time.Second
		}),
		plant("it matches other rows too", []Rule{ruleErasedOnly, "I7", ruleSkipped}, Hooks{Match: func(match erasesearch.Match) erasesearch.Match {
			return func(row *segment.Row, partition bool) erasesearch.Verdict {
				v := match(row, partition)
				v.Matches = v.Matches || row.Seq%5 == 0
				return v
			}
		}}),
		plant("it erases uncertain rows", []Rule{ruleErasedOnly, "I7", ruleSkipped}, decidingDoubt(true)),
		plant("it reports no uncertain row", read, decidingDoubt(false)),
		plant("an older value of the key stays", read, above(func(_ string, c catalog.Catalog) catalog.Catalog {
			return misreadsState{c, "(*erasing).attempt", "compact", "delete"}
		}), withOnlyCompactedTopic),
		plant("a rebuild omits it", slices.Concat(read, receipt), Hooks{Rebuilt: func(c catalog.Catalog) catalog.Catalog { return omitsErasures{c} }}, func(cfg *Config) {
			cfg.Drop, cfg.Auditors = true, 0
		}),
		plant("a replica keeps a copy that it does not list", receipt, Hooks{Store: func(_ string, d objstore.Driver) objstore.Driver {
			if strings.HasSuffix(d.Name(), "2") {
				return keepsUnlisted{d}
			}
			return d
		}}, func(cfg *Config) { cfg.Buckets = 2 }),
	}
}

// decidingDoubt takes every uncertain row for a match, or for none.
func decidingDoubt(matches bool) Hooks {
	return Hooks{Match: func(match erasesearch.Match) erasesearch.Match {
		return func(row *segment.Row, partition bool) erasesearch.Verdict {
			v := match(row, partition)
			if v.Doubt != "" {
				v.Matches, v.Doubt = matches, ""
			}
			return v
		}
	}}
}

func withOnlyCompactedTopic(cfg *Config) {
	*cfg = cfg.WithTopics().WithCleaning()
	cfg.load, cfg.clean = topicLoad{}, cleanLoad{keys: 2, fixedKeys: true, replayers: 3, minLag: time.Hour, maxLag: time.Hour, keyBytes: 4 << 10}
	cfg.auto, cfg.Pace = false, time.Hour
}

// delaysErasures returns the same head for ten seconds.
type delaysErasures struct {
	catalog.Catalog
	head  catalog.StateRecord
	err   error
	asked time.Time
}

func (c *delaysErasures) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	if key != erasure.HeadKey {
		return c.Catalog.GetState(ctx, key)
	}
	if time.Since(c.asked) > 10*time.Second {
		c.head, c.err = c.Catalog.GetState(ctx, key)
		c.asked = time.Now()
	}
	return c.head, c.err
}

type skipsFlush struct{ broker.Writer }

func (skipsFlush) Flush(context.Context) error { return nil }

type omitsErasures struct{ catalog.Catalog }

func (c omitsErasures) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	changes = slices.DeleteFunc(slices.Clone(changes), func(change catalog.StateChange) bool { return strings.HasPrefix(change.Key, statetable.Erasure) })
	if len(changes) == 0 {
		return nil, nil
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

// keepsUnlisted reports that it has deleted objects, and then hides them.
type keepsUnlisted struct{ objstore.Driver }

func (keepsUnlisted) Delete(_ context.Context, keys []string) (results []objstore.DeleteResult, _ error) {
	for _, key := range keys {
		results = append(results, objstore.DeleteResult{Key: key})
	}
	return results, nil
}

func (keepsUnlisted) List(context.Context, string, string, string, int) (objstore.Page, error) {
	return objstore.Page{}, nil
}
