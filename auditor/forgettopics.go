package auditor

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/statetable"
	"github.com/strandline/strandline/internal/topic"
)

// keepPartitions keeps the streams of topics. Their offsets continue from their last position.
func (f *finished) keepPartitions(ctx context.Context) error {
	ofTopic, err := topic.Existing(ctx, statetable.Of(f.Catalog))
	if err == nil {
		f.keepIf(func(s *catalog.Stream) bool { return ofTopic(s.Name) })
	}
	return err
}

// forgetEnds deletes the saved ends of partitions that have neither a topic nor a stream.
func (a *Auditor) forgetEnds(ctx context.Context) error {
	state := statetable.Writable(a.Catalog)
	ends, err := catalog.AllState(ctx, state, topic.EndKey(""))
	if err != nil || len(ends) == 0 {
		return err
	}
	ofTopic, err := topic.Existing(ctx, state)
	for i := 0; err == nil && i < len(ends); i++ {
		stream := ends[i].Key[len(topic.EndKey("")):]
		if ofTopic(stream) {
			continue
		}
		if _, err = a.Catalog.Stream(ctx, stream); errors.Is(err, catalog.ErrNotFound) {
			_, err = state.UpdateState(ctx, catalog.StateChange{Key: ends[i].Key, Expect: ends[i].Version, Delete: true})
		}
		if errors.Is(err, catalog.ErrConflict) { // in use again
			err = nil
		}
	}
	return err
}
