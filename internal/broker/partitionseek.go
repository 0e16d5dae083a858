package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/topic"
	"github.com/strandline/strandline/segment"
)

// partitionView is a partition's rows up to an end, in any process.
type partitionView struct {
	*epoch
	stream string
	end    topic.End
}

func (p *partition) view(ctx context.Context) (partitionView, error) {
	end, err := p.end(ctx)
	return partitionView{p.log.epoch, p.stream, end}, err
}

func (v *partitionView) rows(ctx context.Context, from segment.Pos, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error] {
	switch b.To = v.end.Last; {
	case b.To == segment.Pos{}:
		return func(func(coldload.ShardRow, error) bool) {}
	case v.Owns(v.ChainOf(v.stream)):
		return v.streamRows(ctx, v.stream, from, b, false)
	}
	return ofStream(v.stream, v.reader.RowsWithin(ctx, v.stream, from, b))
}

func posOf(row *coldload.ShardRow) segment.Pos { return segment.Pos{Epoch: row.Epoch, Seq: row.Seq} }

// overtaken reports whether a read failed because its rows were deleted.
func overtaken(err error) bool { return errors.Is(err, coldload.ErrTrimmed) || isAbsent(err) }

func (v *partitionView) outOfRange(offset int64) error {
	return fmt.Errorf("%w: stream %q has no offset %d; its next offset is %d", ErrOffsetRange, v.stream, offset, v.end.Next)
}

func (v *partitionView) misnumbered(at segment.Pos, got, want int64) error {
	return &coldload.ReadError{Stream: v.stream, At: at, Kind: coldload.ErrCorrupt, Detail: fmt.Sprintf("the row has offset %d, expected %d", got, want)}
}

// isLive reports whether a row has not been deleted. An unpublished one cannot have been.
func (v *partitionView) isLive(ctx context.Context, at segment.Pos) (bool, error) {
	p, err := v.catalog.Plan(ctx, catalog.PlanRequest{Stream: v.stream, From: at, To: at, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	}
	return err == nil && !p.Dead(at), err
}

// countBack returns the position of the first of the last n rows from a position on, and how many
// of them are live.
func (v *partitionView) countBack(ctx context.Context, from segment.Pos, n int64) (segment.Pos, int64, error) {
	if v.end.Last == (segment.Pos{}) {
		return segment.Pos{}, 0, nil
	}
	found, err := v.findEnd(ctx, v.stream, &Range{From: from, To: v.end.Last, Tail: int(min(n, math.MaxInt))}, false)
	if isAbsent(err) {
		return segment.Pos{}, 0, nil
	}
	return found.start, int64(found.rows), err
}

// firstRow returns the first row from a position on, and its time. If there is none, found is false.
func (v *partitionView) firstRow(ctx context.Context, from segment.Pos, b coldload.Bounds) (at bookmark, rowTime int64, found bool, _ error) {
	b.Limit = 1
	for row, err := range v.rows(ctx, from, b) {
		if from == (segment.Pos{}) && isAbsent(err) {
			break
		}
		if err != nil {
			return at, 0, false, err
		}
		rec, _ := topic.FromRow(row.Row)
		at, rowTime, found = bookmark{offset: rec.Offset, pos: posOf(&row), rowBytes: fetchedBytes(&row.Row)}, row.Time, true
	}
	if !found || at.offset >= 0 {
		return at, rowTime, found, nil
	}
	_, rows, err := v.countBack(ctx, at.pos, math.MaxInt64) // the row has no attributes
	at.offset = v.end.Next - rows
	return at, rowTime, true, err
}

// first returns the first live row, or the end if there is none.
func (v *partitionView) first(ctx context.Context) (bookmark, error) {
	at, _, found, err := v.firstRow(ctx, segment.Pos{}, coldload.Bounds{})
	if !found {
		at = bookmark{offset: v.end.Next}
	}
	return at, err
}

// seek returns the row with an offset below the end. For an offset in a gap between live rows, it
// returns the next row, or the end.
func (v *partitionView) seek(ctx context.Context, offset int64) (at bookmark, err error) {
	for range MaxTurns {
		if at, err = v.search(ctx, offset); !overtaken(err) {
			break
		}
	}
	return at, err
}

// search counts rows back from the end. Without a gap after the offset, its first probe finds the
// row. Otherwise that one goes too far back, and it bisects.
func (v *partitionView) search(ctx context.Context, offset int64) (bookmark, error) {
	after := bookmarkAtEnd(v.end) // the lo-th row from the end, whose offset is too high
	var lost error                // set if the row before the hi-th could not be read
	lo, hi := int64(0), v.end.Next-offset
	for n, first := hi, true; lo < hi; first = false {
		at, rows, err := v.probe(ctx, n)
		guess := rows - (offset - at.offset)
		switch {
		case errors.Is(err, coldload.ErrLost), errors.Is(err, coldload.ErrCorrupt):
			if first && n < topic.LossGap {
				return at, err
			}
			hi, lost, guess = min(n, cmp.Or(rows, n))-1, err, 0
		case err != nil || rows > 0 && at.offset == offset:
			return at, err
		case rows == 0 || rows < n && at.offset > offset:
			return at, v.outOfRange(offset)
		case at.offset < offset:
			hi, lost = rows-1, nil
		case first:
			return at, v.misnumbered(at.pos, at.offset, offset)
		default:
			lo, after = n, at
		}
		if n = lo + (hi-lo+1)/2; first && lo < guess && guess <= hi {
			n = guess
		}
	}
	return after, lost
}

// probe returns the n-th row from the end, or the first one if only fewer rows are live.
func (v *partitionView) probe(ctx context.Context, n int64) (at bookmark, rows int64, err error) {
	pos, rows, err := v.countBack(ctx, segment.Pos{}, n)
	if err != nil || rows == 0 {
		return at, 0, err
	}
	at, _, found, err := v.firstRow(ctx, pos, coldload.Bounds{})
	if err == nil && !found {
		err = &coldload.ReadError{Stream: v.stream, At: pos, Kind: coldload.ErrLost, Detail: "the catalog counts a row that cannot be read"}
	}
	return at, rows, err
}
