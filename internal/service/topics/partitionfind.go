package topics

import (
	"context"
	"fmt"
	"math"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// PositionOf returns where a native read of a partition's stream starts to get the live records
// from an offset on. It works on any process, and sees the rows that such a read sees there.
func (s *Session) PositionOf(ctx context.Context, stream string, offset int64) (segment.Pos, error) {
	if err := s.caller.AuthorizeStream(access.View, stream); err != nil {
		return segment.Pos{}, err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return segment.Pos{}, err
	} else if !prefix.Has(stream) {
		return segment.Pos{}, fmt.Errorf("%w: stream %q is not a Kafka partition, so it has no offsets; give a position", broker.ErrInvalid, stream)
	}
	v := partitionView{stream: stream}
	if v.end, err = s.PartitionEnd(ctx, prefix, stream); err != nil {
		return segment.Pos{}, err
	}
	if offset >= v.end.Next {
		return s.unpublishedPosition(ctx, stream, bookmarkAtEnd(v.end).pos, offset)
	}
	v.StreamView = s.caller.View(stream, v.end.Last)
	at, err := v.seek(ctx, offset)
	if isOffsetRange(err) { // it was deleted
		return segment.Pos{}, nil
	}
	return at.pos, err
}

// unpublishedPosition searches the rows that Kafka consumers cannot see yet.
func (s *Session) unpublishedPosition(ctx context.Context, stream string, from segment.Pos, offset int64) (segment.Pos, error) {
	all := s.caller.View(stream, segment.Pos{Epoch: s.caller.Epoch(), Seq: math.MaxInt64 - 1})
	for row, err := range all.Rows(ctx, from, coldload.Bounds{}) {
		if rec, _ := topic.FromRow(row.Row); err != nil || rec.Offset >= offset {
			return from, err
		}
		from = posOf(&row).Next()
	}
	return from, nil
}
