package localtier

import (
	"context"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/state/topic"
)

func (l partitionLog) Load(ctx context.Context, streams []string) error {
	if len(streams) == 0 {
		return nil
	}
	s, err := l.route(ctx, streams[0])
	if err == nil {
		err = s.unreadableNow()
	}
	if err != nil {
		return err
	}
	return s.loadCounters(ctx, streams)
}

func (l partitionLog) Loaded(stream string) bool {
	return slices.ContainsFunc(l.w.held(), func(s *shardLog) bool {
		s.counters.mu.Lock()
		defer s.counters.mu.Unlock()
		c := s.counters.byStream[stream]
		return c != nil && c.loading == nil
	})
}

// loadCounters loads the missing counters, and waits for those that others are loading.
func (s *shardLog) loadCounters(ctx context.Context, streams []string) (err error) {
	cs, begun := &s.counters, map[string]*counter{}
	var others []chan struct{}
	cs.mu.Lock()
	for _, stream := range streams {
		if c := cs.byStream[stream]; c == nil {
			begun[stream] = cs.begin(stream)
		} else if c.loading != nil {
			others = append(others, c.loading)
		}
	}
	cs.mu.Unlock()
	if len(begun) > 0 {
		err = s.readEnds(ctx, begun)
	}
	for i := 0; err == nil && i < len(others); i++ {
		err = awaitClosed(ctx, others[i])
	}
	return err
}

// readEnds is readEnd for many counters, each of which it finishes or abandons. Those with unpublished
// rows come last, so that no other waits for an upload.
func (s *shardLog) readEnds(ctx context.Context, begun map[string]*counter) error {
	streams := slices.Sorted(maps.Keys(begun))
	defer func() {
		for _, stream := range streams {
			s.counters.abandon(stream, begun[stream])
		}
	}()
	s.number.Lock()
	queued := s.index.pending.findFunc(func(stream string) bool { return begun[stream] != nil })
	s.number.Unlock()
	if err := awaitClosed(ctx, queued); err != nil {
		return err
	}
	local, _, err := s.streamEnds(ctx, 0)
	if err != nil {
		return err
	}
	finder, err := s.finder(ctx)
	if err != nil {
		return err
	}
	found := func(stream string, end topic.End) {
		if !hasUnsavedGap(end) {
			s.counters.finish(begun[stream], end, s.now())
		}
	}
	var published, unpublished []string
	for _, stream := range streams {
		if local[stream] == 0 {
			published = append(published, stream)
		} else {
			unpublished = append(unpublished, stream)
		}
	}
	err = finder.Ends(ctx, published, found)
	for i := 0; err == nil && i < len(unpublished); i++ {
		err = s.publishPaused(ctx, &streamPause{name: unpublished[i]})
	}
	if err != nil {
		return err
	}
	return finder.Ends(ctx, unpublished, found)
}
