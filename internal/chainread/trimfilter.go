package chainread

import (
	"context"
	"errors"
	"iter"
	"math"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

const (
	// TrimCheckEvery is how long a read of local files goes without querying the catalog for trims.
	TrimCheckEvery = time.Second
	// trimBatchRows and trimBatchBytes bound the rows whose streams are looked up together.
	trimBatchRows  = 512
	trimBatchBytes = 256 << 10
)

// TrimFilter applies trims, deletes and erasures to rows from a writer's files, which know nothing of them.
type TrimFilter struct {
	catalog catalog.Catalog
	// erasures and chain are for Apply, which omits an erased row even if Strict is set.
	erasures *erasure.Cache
	chain    segment.Chain
	// LiveAt is a time at which none of the rows had been trimmed, or zero. For Apply, they must
	// have been unpublished then, which also rules out an erasure.
	LiveAt time.Time
	// Strict makes a trimmed row an error, as in a stream read. A shard read omits it.
	Strict bool
	// FromStart omits the trimmed rows before the first live one, even if Strict is set.
	FromStart bool

	trims    catalog.Trims
	loadedAt time.Time
}

// NewTrimFilter returns a filter for one read of a chain's rows.
func (r *Reader) NewTrimFilter(c segment.Chain) *TrimFilter {
	return &TrimFilter{catalog: r.Catalog, erasures: r.Erasures, chain: c}
}

// Apply filters rows of one epoch. Their bytes must stay valid after they are yielded.
func (f *TrimFilter) Apply(ctx context.Context, rows iter.Seq2[coldload.ShardRow, error]) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		var batch []coldload.ShardRow
		size := 0
		for row, err := range rows {
			if err != nil || time.Since(f.LiveAt) < TrimCheckEvery {
				if !f.flush(ctx, batch, yield) || !yield(row, err) || err != nil {
					return
				}
				continue
			}
			batch, size = append(batch, row), size+len(row.Payload)+len(row.Txn)
			if len(batch) == trimBatchRows || size >= trimBatchBytes {
				if !f.flush(ctx, batch, yield) {
					return
				}
				batch, size = batch[:0], 0
			}
		}
		f.flush(ctx, batch, yield)
	}
}

// isLive is Apply for the next row of a read of one stream, which needs no batches. The caller omits erased rows.
func (f *TrimFilter) isLive(ctx context.Context, row *coldload.ShardRow) (bool, error) {
	if time.Since(f.LiveAt) < TrimCheckEvery {
		return true, nil
	}
	live, err := f.checkFirst(ctx, []coldload.ShardRow{*row})
	if live {
		f.LiveAt = f.loadedAt // the rows after a live one were live too
	}
	return live, err
}

// flush yields the live rows of a batch and reports whether the read continues.
func (f *TrimFilter) flush(ctx context.Context, batch []coldload.ShardRow, yield func(coldload.ShardRow, error) bool) bool {
	if len(batch) == 0 {
		return true
	}
	mask, err := f.erasures.Mask(ctx, f.chain)
	if err != nil {
		yield(coldload.ShardRow{}, err)
		return false
	}
	for i, row := range batch {
		if mask.Has(row.Stream, row.Seq) {
			continue
		}
		live, err := f.checkFirst(ctx, batch[i:])
		if err != nil {
			yield(coldload.ShardRow{}, err)
			return false
		}
		if live && !yield(row, nil) {
			return false
		}
	}
	return true
}

// checkFirst reports whether the first row is live, or fails if it must not be omitted.
func (f *TrimFilter) checkFirst(ctx context.Context, rows []coldload.ShardRow) (live bool, _ error) {
	row := &rows[0]
	from, err := f.liveFrom(ctx, rows)
	switch {
	case err != nil:
		return false, err
	case row.Seq >= from:
		f.FromStart = false
		return true, nil
	case f.Strict && !f.FromStart:
		return false, f.overtaken(ctx, row.Stream, segment.Pos{Epoch: row.Epoch, Seq: row.Seq})
	}
	return false, nil
}

// liveFrom is the first live seq of the first row's stream. A lookup covers all the rows.
func (f *TrimFilter) liveFrom(ctx context.Context, rows []coldload.ShardRow) (segment.Seq, error) {
	if time.Since(f.loadedAt) >= TrimCheckEvery {
		f.trims = catalog.Trims{}
		defer func() { f.loadedAt = time.Now() }()
	}
	if live, ok := f.trims[rows[0].Stream]; ok {
		return live, nil
	}
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = rows[i].Stream
	}
	err := forgotten.LoadTrims(ctx, f.trims, f.catalog, segment.Pos{Epoch: rows[0].Epoch, Seq: rows[0].Seq}, names)
	return f.trims[rows[0].Stream], err
}

// overtaken is the error of a stream read whose next row was trimmed.
func (f *TrimFilter) overtaken(ctx context.Context, stream string, at segment.Pos) error {
	s, err := f.catalog.Stream(ctx, stream)
	absent := errors.Is(err, catalog.ErrNotFound)
	if err != nil && !absent {
		return err
	}
	kind := coldload.ErrTrimmed
	if s.Deleted || absent {
		kind = coldload.ErrDeleted
	}
	if !at.Less(s.LiveFrom) { // the row's stream was forgotten
		s.LiveFrom = segment.Pos{Epoch: at.Epoch + 1, Seq: 1}
		if seq := f.trims[stream]; seq != math.MaxUint64 {
			s.LiveFrom = segment.Pos{Epoch: at.Epoch, Seq: seq}
		}
	}
	return &coldload.ReadError{Stream: stream, At: at, First: s.LiveFrom, Kind: kind}
}
