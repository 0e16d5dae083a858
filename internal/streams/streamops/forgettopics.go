package streamops

import (
	"context"
	"errors"
	"maps"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// mayHavePartitions spares a deployment without topics the queries below.
func mayHavePartitions(streams map[string]catalog.Stream) bool {
	for name := range streams {
		if topic.PrefixOf(name) != "" {
			return true
		}
	}
	return false
}

// TopicPrefixes returns a function that gives the prefix of a topic's streams.
func TopicPrefixes(ctx context.Context, cat catalog.Catalog) (func(name string) string, error) {
	prefix, err := topic.LoadPrefix(ctx, cat)
	return prefix.Streams, err
}

// ExcludePartitions removes the partitions of existing topics from streams that are about to be
// forgotten, because their offsets continue from their last position. After an error, forget none.
func ExcludePartitions(ctx context.Context, cat catalog.Catalog, streams map[string]catalog.Stream) error {
	if !mayHavePartitions(streams) {
		return nil
	}
	prefix, err := topic.LoadPrefix(ctx, cat)
	if prefix == "" {
		return err
	}
	records, err := catalog.AllState(ctx, cat, topic.TopicKeys)
	exists := map[string]bool{}
	for i := range records {
		exists[records[i].Key] = true
	}
	maps.DeleteFunc(streams, func(_ string, s catalog.Stream) bool {
		name, _, ok := prefix.Parse(s.Name)
		return ok && exists[topic.TopicKeys+name]
	})
	return err
}

// ForgetEnds deletes the saved ends of forgotten streams, including those that a crash left.
func ForgetEnds(ctx context.Context, cat catalog.Catalog, streams map[string]catalog.Stream) error {
	if !mayHavePartitions(streams) {
		return nil
	}
	ends, err := catalog.AllState(ctx, cat, topic.EndKey(""))
	for i := 0; err == nil && i < len(ends); i++ {
		var unused bool
		if unused, err = endIsUnused(ctx, cat, ends[i].Key[len(topic.EndKey("")):]); unused {
			_, err = cat.UpdateState(ctx, catalog.StateChange{Key: ends[i].Key, Expect: ends[i].Version, Delete: true})
		}
		if errors.Is(err, catalog.ErrConflict) { // in use again
			err = nil
		}
	}
	return err
}

// endIsUnused reports whether neither a stream nor its topic exists. An imported partition can have
// a first offset before it has a stream.
func endIsUnused(ctx context.Context, cat catalog.Catalog, stream string) (bool, error) {
	if _, err := cat.Stream(ctx, stream); !errors.Is(err, catalog.ErrNotFound) {
		return false, err
	}
	name, _, _ := topic.PrefixOf(stream).Parse(stream)
	if _, err := cat.GetState(ctx, topic.TopicKeys+name); !errors.Is(err, catalog.ErrNotFound) {
		return false, err
	}
	return true, nil
}
