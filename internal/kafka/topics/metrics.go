package topics

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

const (
	// maxTopicSeries is how many topics have series of their own in each metric of a writer.
	maxTopicSeries = 200
	// otherTopics is the name under which the rest are summed. No topic can have it.
	otherTopics = "(other)"
	// A sample that takes long delays the next, by up to remeasureAfter.
	sampleEvery, sampleRestFactor = 30 * time.Second, 20
)

// Metrics is one writer's share of each topic, by name. The deployment's figure is the sum over its writers.
type Metrics struct {
	Traffic map[string]Traffic
	// Sizes are in bytes, as retention.bytes counts them. The map is empty while they are unknown.
	Sizes map[string]int64
}

// Metrics makes no request, and checks no rights.
func (s *Service) Metrics() Metrics {
	d := s.listed.Load()
	if d == nil {
		return Metrics{}
	}
	return Metrics{s.traffic.collect(d, time.Now()), largest(s.ownedSizes(d))}
}

// RunMetrics samples the sizes until ctx ends, and returns nil. It makes no query without topics.
func (s *Service) RunMetrics(ctx context.Context) error {
	sampler, pause := sizeSampler{Service: s}, topicsPoll
	poll := wakeup.Poll{
		Pause:   func(wakeup.Outcome) time.Duration { return pause },
		Logger:  s.broker.Options().Logger,
		Warning: "could not measure the sizes of topics; retrying",
	}
	poll.Run(ctx, func(ctx context.Context) error {
		d, began := s.listed.Load(), time.Now()
		if d == nil {
			return nil
		}
		s.traffic.collect(d, began) // forgets deleted topics even if nobody scrapes
		sample, err := sampler.sample(ctx, d)
		s.sampled.Store(sample)
		pause = sampleEvery
		if err == nil {
			pause = min(max(pause, sampleRestFactor*time.Since(began)), remeasureAfter)
		}
		return err
	})
	return nil
}

// largest returns a bounded number of sizes with the same sum.
func largest(sizes map[string]int64) map[string]int64 {
	ranked := descending(sizes)
	for _, name := range ranked[min(len(ranked), maxTopicSeries):] {
		sizes[otherTopics] += sizes[name]
		delete(sizes, name)
	}
	return sizes
}

// descending returns the names with the highest value first.
func descending[V cmp.Ordered](values map[string]V) []string {
	return slices.SortedFunc(maps.Keys(values), func(a, b string) int { return cmp.Or(cmp.Compare(values[b], values[a]), cmp.Compare(a, b)) })
}
