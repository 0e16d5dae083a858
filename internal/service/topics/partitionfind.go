package topics

import (
	"context"
	"fmt"
	"iter"
	"math"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// ReadFromOffset is a native read of a partition's stream that starts at the first live record from an
// offset on, instead of at r.From. It works on any process.
func (s *Session) ReadFromOffset(ctx context.Context, stream string, offset int64, r broker.Range) (_ broker.Origin, _ iter.Seq2[broker.Row, error], err error) {
	if r.From, err = s.positionOf(ctx, stream, offset); err != nil {
		return broker.Origin{}, nil, err
	}
	origin, rows := s.caller.Read(ctx, stream, r)
	return origin, func(yield func(broker.Row, error) bool) {
		rows(func(row broker.Row, err error) bool {
			// If the offset was after the end, earlier records may have been appended since.
			rec, numbered := topic.FromRow(row.Row)
			return err == nil && numbered && rec.Offset < offset || yield(row, err)
		})
	}, nil
}

func (s *Session) positionOf(ctx context.Context, stream string, offset int64) (segment.Pos, error) {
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
		if broker.IsAbsent(err) {
			break // the read reports it
		}
		if rec, _ := topic.FromRow(row.Row); err != nil || rec.Offset >= offset {
			return from, err
		}
		from = posOf(&row).Next()
	}
	return from, nil
}
