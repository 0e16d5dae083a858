package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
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
	return []Plant{
		plant("the owner neither pauses nor publishes the stream", Rates{}, func(h *Hooks) {
			h.Writer = func(w broker.Writer) broker.Writer { return pausesOthers{w} }
		}),
		plant("appends resume before the commit", Rates{}, func(h *Hooks) {
			h.Writer = func(w broker.Writer) broker.Writer { return resumesIdleEarly{w} }
		}),
		plant("appends resume while the commit is in doubt", Rates{Delayed: 150}, func(h *Hooks) {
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

type hidesDoubt struct{ catalog.Catalog }

func (c hidesDoubt) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	streams, err := c.Catalog.TrimStreams(ctx, cuts)
	if errors.Is(err, catalog.ErrAmbiguous) {
		return nil, fmt.Errorf("%w: %w", catalog.ErrUnavailable, errInjected)
	}
	return streams, err
}
