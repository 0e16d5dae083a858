package sim

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// prefixPlants are one bug each in prefix cursors.
func prefixPlants() []Plant {
	rules := []Rule{rulePrefix}
	return []Plant{
		{Name: "prefix cursor: it forgets its terms", Rules: rules, tune: withPrefixMembers(diskLostWithRows), plant: func(cfg *Config) {
			cfg.Hooks.Above = editsPrefixCursors(func(p *streamops.ChainProgress) { p.At = streamops.PublishedPosition(p.At.Next) })
		}},
		{Name: "prefix cursor: a heartbeat renews no lease", Rules: rules, tune: withPrefixMembers(func(cfg *Config) {
			brokerIncident(cfg, func(*Sim, *process) {})
		}), plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return hidesBusyMembers{c} }
		}},
		{Name: "prefix cursor: a delete leaves no mark", Rules: rules, tune: withPrefixMembers(frequentDeletes), plant: func(cfg *Config) {
			cfg.Hooks.Above = editsPrefixCursors(func(p *streamops.ChainProgress) { p.Deleted = 0 })
		}},
		{Name: "prefix cursor: queued rows outlive their delete", Rules: []Rule{ruleDeletedRead}, tune: withPrefixMembers(frequentDeletes), plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return trustsQueues{c} }
		}},
	}
}

func withPrefixMembers(tune func(*Config)) func(*Config) {
	return func(cfg *Config) {
		tune(cfg)
		cfg.prefixCursor, cfg.Followers, cfg.Steps = true, 0, 30_000
	}
}

func frequentDeletes(cfg *Config) {
	brokerIncident(cfg, func(s *Sim, _ *process) {
		for after := 10 * time.Second; after < 40*time.Second; after += 5 * time.Second {
			s.in(after, func() { s.removeStream(s.cfg.cursorPrefix(), false) })
		}
	})
}

// editsPrefixCursors changes each chain of a prefix cursor as it is stored.
func editsPrefixCursors(edit func(*streamops.ChainProgress)) func(string, catalog.Catalog) catalog.Catalog {
	return func(_ string, c catalog.Catalog) catalog.Catalog { return prefixCursorEditor{c, edit} }
}

type prefixCursorEditor struct {
	catalog.Catalog
	edit func(*streamops.ChainProgress)
}

func (c prefixCursorEditor) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	var cursor streamops.PrefixCursor
	if strings.HasPrefix(changes[0].Key, statetable.Cursors) && json.Unmarshal(changes[0].Value, &cursor) == nil {
		for _, p := range cursor.Chains {
			c.edit(p)
		}
		changes[0].Value, _ = json.Marshal(&cursor) // it was just decoded
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

// trustsQueues shows no delete to the check of a batch.
type trustsQueues struct{ catalog.Catalog }

func (c trustsQueues) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	if calledFrom("(*Broker).anyDeleted") {
		return nil, nil
	}
	return c.Catalog.FindStreams(ctx, names)
}

type hidesBusyMembers struct{ catalog.Catalog }

func (c hidesBusyMembers) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	page.Records = slices.DeleteFunc(page.Records, func(r catalog.StateRecord) bool { return string(r.Value) == string(streamops.Handling) })
	return page, err
}
