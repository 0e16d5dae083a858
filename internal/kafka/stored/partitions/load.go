package partitions

import (
	"context"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Load finds a partition's next offset, unless it is known.
func (s *Shard) Load(ctx context.Context, stream string) error {
	_, err := s.loadCounter(ctx, stream)
	return err
}

// Loaded reports whether a partition's next offset is known.
func (s *Shard) Loaded(stream string) bool {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	c := s.counters.byStream[stream]
	return c != nil && c.loading == nil
}

// Unload makes a partition's next use load it again.
func (s *Shard) Unload(stream string) {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	delete(s.counters.byStream, stream)
}

// loadCounter returns a partition's counter, which it loads on first use.
func (s *Shard) loadCounter(ctx context.Context, stream string) (*counter, error) {
	cs := &s.counters
	for {
		cs.mu.Lock()
		c := cs.byStream[stream]
		if c == nil {
			break
		}
		loading := c.loading
		c.used = s.opts.Now()
		cs.mu.Unlock()
		if loading == nil {
			return c, nil
		}
		if err := awaitLoaded(ctx, loading); err != nil {
			return nil, err
		}
	}
	c := cs.begin(stream)
	cs.mu.Unlock()
	end, err := s.readEnd(ctx, stream)
	if err != nil {
		cs.abandon(stream, c)
		return nil, err
	}
	cs.finish(c, end, s.opts.Now())
	return c, nil
}

func awaitLoaded(ctx context.Context, loading <-chan struct{}) error {
	select {
	case <-loading:
		wakeup.Yield(ctx)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// readEnd first publishes the rows that no counter has seen: those of an earlier run, and those
// from before the prefix was known.
func (s *Shard) readEnd(ctx context.Context, stream string) (topic.End, error) {
	// An append in flight may not know the prefix yet.
	if err := s.log.AwaitQueued(ctx, func(other string) bool { return other == stream }); err != nil {
		return topic.End{}, err
	}
	if err := s.log.Publish(ctx, stream); err != nil {
		return topic.End{}, err
	}
	pinned, err := s.log.PinAbsorbed(ctx)
	if err != nil {
		return topic.End{}, err
	}
	end, err := s.finder().End(pinned, stream)
	if err != nil {
		return topic.End{}, err
	}
	if s.mayBeSuccessors(end) {
		if err := s.log.ConfirmOwner(ctx, stream); err != nil {
			return topic.End{}, err
		}
	}
	if end.HasUnsavedGap() {
		err = s.saveGap(ctx, stream, end)
	}
	return end, err
}

// mayBeSuccessors reports whether an end in the catalog is after the rows that this owner knows to be absorbed.
// If the owner has been replaced, its disk lacks those rows, and reads would take them for deleted.
func (s *Shard) mayBeSuccessors(end topic.End) bool {
	unabsorbed, _ := s.log.Frontier()
	return !end.Last.Less(unabsorbed)
}

func (s *Shard) finder() topic.Finder {
	return topic.Finder{Catalog: s.opts.Catalog, Classes: s.opts.Classes, Prefix: s.opts.Topics.prefix.Get()}
}

// saveGap stores an end that follows a gap, also in the journal. Once a row follows the gap, nothing
// else shows where it began. After a crash in here, the next owner starts again.
func (s *Shard) saveGap(ctx context.Context, stream string, end topic.End) error {
	state := s.opts.State
	if err := journal.BatchRepeatable(ctx, func(ctx context.Context) error { return topic.SaveGap(ctx, state, stream, end) }); err != nil {
		return err
	}
	end.Journaled = true
	return topic.SaveGap(ctx, state, stream, end)
}

// LoadMany is Load with shared requests. It also waits for partitions that others are loading. It leaves
// those with an unsaved gap, or with rows that may be a successor's, to Load.
func (s *Shard) LoadMany(ctx context.Context, streams []string) (err error) {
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
		err = awaitLoaded(ctx, others[i])
	}
	return err
}

// readEnds is readEnd for many counters, each of which it finishes or abandons. Those with unpublished
// rows come last, so that no other waits for an upload.
func (s *Shard) readEnds(ctx context.Context, begun map[string]*counter) error {
	streams := slices.Sorted(maps.Keys(begun))
	defer func() {
		for _, stream := range streams {
			s.counters.abandon(stream, begun[stream])
		}
	}()
	if err := s.log.AwaitQueued(ctx, func(stream string) bool { return begun[stream] != nil }); err != nil {
		return err
	}
	local, err := s.log.Unpublished(ctx)
	if err != nil {
		return err
	}
	pinned, err := s.log.PinAbsorbed(ctx)
	if err != nil {
		return err
	}
	found := func(stream string, end topic.End) {
		if !end.HasUnsavedGap() && !s.mayBeSuccessors(end) {
			s.counters.finish(begun[stream], end, s.opts.Now())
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
	err = s.finder().Ends(pinned, published, found)
	for i := 0; err == nil && i < len(unpublished); i++ {
		err = s.log.Publish(ctx, unpublished[i])
	}
	if err != nil {
		return err
	}
	return s.finder().Ends(pinned, unpublished, found)
}
