package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// idlePlants each disable one guard against the expiry of a part of a stream.
func idlePlants() []Plant {
	plant := func(name string, rates Rates, hook func(*Hooks)) Plant {
		return Plant{Name: "idle: " + name, Rules: []Rule{ruleWhole}, plant: func(cfg *Config) { hook(&cfg.Hooks) }, tune: func(cfg *Config) {
			brokerIncident(cfg, func(s *Sim, _ *process) { s.cfg.Rates = rates })
			cfg.idles, cfg.Followers, cfg.Span = true, 0, 3*time.Minute
		}}
	}
	// Local rows stay unknown to the catalog for a while, so a stream that continues still looks idle.
	withLocalRows := func(p Plant) Plant {
		return p.in(func(cfg *Config) {
			p.tune(cfg)
			cfg.incident = func(s *Sim, _ *process) { s.localFrom = time.Now() }
		})
	}
	return []Plant{
		plant("the owner neither pauses nor publishes the stream", Rates{}, func(h *Hooks) {
			h.Writer = func(w broker.Writer) broker.Writer { return pausesOthers{w} }
		}),
		plant("appends resume before the commit", Rates{}, func(h *Hooks) {
			h.Writer = func(w broker.Writer) broker.Writer { return resumesIdleEarly{w} }
		}),
		withLocalRows(plant("the auditor takes every owner for stopped", Rates{}, func(h *Hooks) {
			h.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return ownersLookStopped{c} }
		})),
		withLocalRows(plant("a replaced owner can commit", Rates{}, func(h *Hooks) {
			h.Catalog = func(_ string, c catalog.Catalog) catalog.Catalog { return ignoresOwners{c} }
		})),
		plant("appends resume while the commit is in doubt", Rates{Delayed: 150, Late: 10}, func(h *Hooks) {
			h.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return hidesDoubt{c} }
		}),
	}
}

type pausesOthers struct{ broker.Writer }

func (w pausesOthers) PauseEach(ctx context.Context, _ []string) ([]segment.Shard, func(), error) {
	return w.Writer.PauseEach(ctx, []string{"another stream"})
}

type resumesIdleEarly struct{ broker.Writer }

func (w resumesIdleEarly) PauseEach(ctx context.Context, streams []string) ([]segment.Shard, func(), error) {
	shards, resume, err := w.Writer.PauseEach(ctx, streams)
	if err == nil {
		resume()
	}
	return shards, func() {}, err
}

type ownersLookStopped struct{ catalog.Catalog }

func (c ownersLookStopped) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	if strings.HasPrefix(key, statetable.Clean) && calledFrom("unowned.Holds") {
		return catalog.StateRecord{Key: key, Value: []byte("[1,2,3,4,5,6,7,8,9]"), Version: 1}, nil
	}
	return c.Catalog.GetState(ctx, key)
}

type ignoresOwners struct{ catalog.Catalog }

func (c ignoresOwners) TrimStreams(_ context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	return c.Catalog.TrimStreams(context.Background(), cuts)
}

type hidesDoubt struct{ catalog.Catalog }

func (c hidesDoubt) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	streams, err := c.Catalog.TrimStreams(ctx, cuts)
	if errors.Is(err, catalog.ErrAmbiguous) {
		return nil, fmt.Errorf("%w: %w", catalog.ErrUnavailable, errInjected)
	}
	return streams, err
}
