package broker

import (
	"context"
	"errors"
	"iter"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// StreamView reads a stream up to a fixed position. It checks no rights and never forwards.
type StreamView struct {
	epoch  *epoch
	stream string
	last   segment.Pos // zero if there are no rows
}

// View returns a stream's rows through last, in the session's epoch.
func (e *epoch) View(stream string, last segment.Pos) StreamView { return StreamView{e, stream, last} }

// View returns a stream's rows through last, in the log's epoch.
func (l Log) View(stream string, last segment.Pos) StreamView { return l.epoch.View(stream, last) }

// Rows includes the local log if this process owns the stream. It ignores b.To.
func (v *StreamView) Rows(ctx context.Context, from segment.Pos, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error] {
	switch b.To = v.last; {
	case b.To == segment.Pos{}:
		return func(func(coldload.ShardRow, error) bool) {}
	case v.epoch.Owns(v.epoch.ChainOf(v.stream)):
		r := Range{From: from, To: b.To, Limit: b.Limit, Since: b.Since, Until: b.Until, Watcher: b.Watcher}
		rows := v.epoch.localView().Rows(ctx, chainread.Query{Stream: v.stream, Range: r, Local: true, Raw: true})
		return func(yield func(coldload.ShardRow, error) bool) {
			rows(func(row Row, err error) bool { return yield(row.ShardRow, err) })
		}
	}
	return v.BucketRows(ctx, from, b)
}

// BucketRows reads only the bucket, through b.To.
func (v *StreamView) BucketRows(ctx context.Context, from segment.Pos, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error] {
	return ofStream(v.stream, v.epoch.reader.RowsWithin(ctx, v.stream, from, b))
}

// CountBack returns the position of the first of the last n rows from a position on, and how many
// of them are live. Cleaned rows count only for a watcher that wants gaps. w may be nil.
func (v *StreamView) CountBack(ctx context.Context, from segment.Pos, n int64, w *records.Watcher) (segment.Pos, int64, error) {
	if v.last == (segment.Pos{}) {
		return segment.Pos{}, 0, nil
	}
	start, rows, err := v.epoch.localView().CountBack(ctx, v.stream, Range{From: from, To: v.last, Tail: int(min(n, math.MaxInt)), Watcher: w})
	if chainread.IsAbsent(err) {
		return segment.Pos{}, 0, nil
	}
	return start, int64(rows), err
}

// IsLive reports whether a row has not been deleted. An unpublished one cannot have been.
func (v *StreamView) IsLive(ctx context.Context, at segment.Pos) (bool, error) {
	p, err := v.epoch.catalog.Plan(ctx, catalog.PlanRequest{Stream: v.stream, From: at, To: at, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	}
	return err == nil && !p.Dead(at), err
}

// CheckVerified returns coldload.ErrLost if a partition's rows from a position on may have a gap that a rebuild could not locate.
func (v *StreamView) CheckVerified(ctx context.Context, from segment.Pos) error {
	return v.epoch.localView().CheckPartitionLosses(ctx, v.stream, from)
}
