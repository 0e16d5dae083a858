package httpapi

import (
	"context"
	"iter"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// boundedReader is a Reader that uses a read's bounds to download less. Callers still apply the
// bounds themselves, because rows also come from local files.
type boundedReader interface {
	RowsWithin(ctx context.Context, stream string, from segment.Pos, b coldload.Bounds) iter.Seq2[coldload.Row, error]
	ScanWithin(ctx context.Context, chain segment.Chain, from segment.Seq, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error]
}

var _ boundedReader = (*coldload.Reader)(nil)

func coldRows(ctx context.Context, r Reader, stream string, from segment.Pos, b coldload.Bounds) iter.Seq2[coldload.Row, error] {
	if r, ok := r.(boundedReader); ok {
		return r.RowsWithin(ctx, stream, from, b)
	}
	return r.Rows(ctx, stream, from, b.To)
}

func coldScan(ctx context.Context, r ShardScanner, chain segment.Chain, from segment.Seq, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error] {
	if r, ok := r.(boundedReader); ok {
		return r.ScanWithin(ctx, chain, from, b)
	}
	return r.Scan(ctx, chain, from)
}

func (b *bounds) cold() coldload.Bounds {
	return coldload.Bounds{To: b.to, Limit: b.limit, Since: b.since, Until: b.until}
}

// bounded wraps yield so that it omits rows outside the time range and stops at b.Limit.
func bounded(b coldload.Bounds, yield func(coldload.ShardRow, error) bool) func(coldload.ShardRow, error) bool {
	minTime, maxTime, rows := b.MinTime(), b.MaxTime(), 0
	return func(row coldload.ShardRow, err error) bool {
		if err == nil && (row.Time < minTime || row.Time > maxTime) {
			return true
		}
		rows++
		return yield(row, err) && rows != b.Limit
	}
}
