package auditor

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
)

// mayHavePartitions spares a deployment without topics the queries below.
func (f *finished) mayHavePartitions() bool {
	for name := range f.streams {
		if topic.PrefixOf(name) != "" {
			return true
		}
	}
	return false
}

// keepPartitions keeps the streams of topics. Their offsets continue from their last position.
func (f *finished) keepPartitions(ctx context.Context) error {
	if !f.mayHavePartitions() {
		return nil
	}
	state := statetable.Of(f.Catalog)
	prefix, err := topic.LoadPrefix(ctx, state)
	if prefix == "" {
		return err
	}
	records, err := catalog.AllState(ctx, state, topic.TopicKeys)
	exists := map[string]bool{}
	for i := range records {
		exists[records[i].Key] = true
	}
	f.keepIf(func(s *catalog.Stream) bool {
		name, _, ok := prefix.Parse(s.Name)
		return ok && exists[topic.TopicKeys+name]
	})
	return err
}

// forgetEnds deletes the saved ends of forgotten streams, including those that a crash left.
func (f *finished) forgetEnds(ctx context.Context) error {
	if !f.mayHavePartitions() {
		return nil
	}
	state := statetable.Writable(f.Catalog)
	ends, err := catalog.AllState(ctx, state, topic.EndKey(""))
	for i := 0; err == nil && i < len(ends); i++ {
		if _, err = f.Catalog.Stream(ctx, ends[i].Key[len(topic.EndKey("")):]); errors.Is(err, catalog.ErrNotFound) {
			_, err = state.UpdateState(ctx, catalog.StateChange{Key: ends[i].Key, Expect: ends[i].Version, Delete: true})
		}
		if errors.Is(err, catalog.ErrConflict) { // in use again
			err = nil
		}
	}
	return err
}
