package topics

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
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

// StartAtOffset returns the position from which a native read yields the records from an offset on. Like a
// fetch, it passes compacted and skipped offsets, and refuses those that are deleted or beyond the end.
func (s *Session) StartAtOffset(ctx context.Context, stream string, offset int64) (segment.Pos, error) {
	if err := s.caller.AuthorizeStream(access.View, stream); err != nil {
		return segment.Pos{}, err
	}
	origin := s.caller.Origin(ctx, stream) // before the view, so that an upload in between hides no row
	v, err := s.viewOfStream(ctx, stream)
	if err != nil {
		return segment.Pos{}, err
	}
	at, err := s.findOffset(ctx, v, offset)
	if isOffsetRange(err) {
		return s.startAfterGap(ctx, v, offset)
	}
	beyondEnd := offset > v.end.Next && offset > at.offset
	switch {
	case err != nil || !beyondEnd:
		return at.pos, err
	case origin.Indexed:
		return segment.Pos{}, fmt.Errorf("%w: offset %d is beyond this snapshot of %q, whose next offset is %d; keep the offset, and read a later snapshot or use the catalog",
			broker.ErrUnpublished, offset, stream, at.offset)
	case !origin.Complete():
		return segment.Pos{}, fmt.Errorf("%w: offset %d is beyond the uploaded records of %q, whose next offset is %d; read from its writer, or try again later",
			broker.ErrUnpublished, offset, stream, at.offset)
	}
	return segment.Pos{}, fmt.Errorf("%w: offset %d is beyond the end of %q; use its next offset, %d, or an earlier one", broker.ErrInvalid, offset, stream, at.offset)
}

// startAfterGap is StartAtOffset for an offset before the partition's first.
func (s *Session) startAfterGap(ctx context.Context, v *partitionView, offset int64) (segment.Pos, error) {
	first, err := v.first(ctx)
	if err != nil {
		return segment.Pos{}, err
	}
	deleted, err := s.deletedBetween(ctx, v, offset, first.offset)
	if err != nil {
		return segment.Pos{}, err
	}
	if deleted {
		return segment.Pos{}, fmt.Errorf("%w: offset %d of %q was deleted; continue at its first offset, %d", coldload.ErrTrimmed, offset, v.stream, first.offset)
	}
	return cmp.Or(first.pos, bookmarkAtEnd(v.end).pos), nil
}

// positionOf returns the zero position, which is the first live row, for a deleted offset.
func (s *Session) positionOf(ctx context.Context, stream string, offset int64) (segment.Pos, error) {
	v, err := s.viewOfStream(ctx, stream)
	if err != nil {
		return segment.Pos{}, err
	}
	at, err := s.findOffset(ctx, v, offset)
	if isOffsetRange(err) {
		return segment.Pos{}, nil
	}
	return at.pos, err
}

// viewOfStream checks that the caller may read a stream, and that it is a partition.
func (s *Session) viewOfStream(ctx context.Context, stream string) (*partitionView, error) {
	if err := s.caller.AuthorizeStream(access.View, stream); err != nil {
		return nil, err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	if !prefix.Has(stream) {
		return nil, fmt.Errorf("%w: stream %q is not a Kafka partition, so it has no offsets; give a position", broker.ErrInvalid, stream)
	}
	end, err := s.PartitionEnd(ctx, prefix, stream)
	if err != nil {
		return nil, err
	}
	return &partitionView{StreamView: s.caller.View(stream, end.Last), stream: stream, end: end}, nil
}

// findOffset is seek, and also searches the rows that Kafka consumers cannot see yet. For an offset
// beyond those, it returns their end.
func (s *Session) findOffset(ctx context.Context, v *partitionView, offset int64) (bookmark, error) {
	if offset < v.end.Next {
		return v.seek(ctx, offset)
	}
	at := bookmarkAtEnd(v.end)
	all := s.caller.View(v.stream, segment.Pos{Epoch: s.caller.Epoch(), Seq: math.MaxInt64 - 1})
	for row, err := range all.Rows(ctx, at.pos, coldload.Bounds{}) {
		if chainread.IsAbsent(err) {
			break // the read reports it
		}
		rec, _ := topic.FromRow(row.Row)
		if err != nil || rec.Offset >= offset {
			return bookmark{offset: rec.Offset, pos: at.pos}, err
		}
		at = bookmark{offset: max(rec.Offset, at.offset) + 1, pos: row.Pos().Next()}
	}
	return at, nil
}
