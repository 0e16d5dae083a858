package broker

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// MaxPurgeQuery is the most streams in one call of Purges.
const MaxPurgeQuery = 1000

// Purges returns one record for each name, in order.
func (s *Session) Purges(ctx context.Context, names []string) ([]streamops.PurgeRecord, error) {
	r, err := s.Rights(access.Read)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 || len(names) > MaxPurgeQuery {
		return nil, fmt.Errorf("%w: name between 1 and %d streams", ErrInvalid, MaxPurgeQuery)
	}
	for _, name := range names {
		if err := s.CheckStream(r, access.Read, name); err != nil {
			return nil, err
		}
		if err := segment.CheckStream(name); err != nil {
			return nil, err
		}
	}
	return s.streams.Purges(ctx, names)
}

// EraseTopicFromEvents completes the purge of a deleted topic that has no stream, and reports whether
// an event named it. Call it after checking the caller's rights.
func (s *Session) EraseTopicFromEvents(ctx context.Context, topics topic.Prefix, name string) (named bool, _ error) {
	if s.streams == nil {
		return false, ErrCannotDelete
	}
	return s.streams.EraseTopicFromEvents(ctx, topics, name)
}
