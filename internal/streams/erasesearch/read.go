package erasesearch

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// liveRead is a read of one stream's published rows that continues after trims and damage.
type liveRead struct {
	stream   string
	from, to segment.Pos
	damaged  func(Unchecked)
}

func isDamage(err error) bool {
	return errors.Is(err, coldload.ErrLost) || errors.Is(err, coldload.ErrCorrupt) || errors.Is(err, segment.ErrCorrupt) || errors.Is(err, objstore.ErrCorrupt)
}

// readLive calls visit until that returns false.
func (s *rowSearch) readLive(ctx context.Context, r liveRead, visit func(*coldload.Row) bool) error {
	for r.to != (segment.Pos{}) && !r.to.Less(r.from) {
		err := s.readUntilError(ctx, &r, visit)
		if err == nil {
			return nil
		}
		if r.from, err = s.resumeAfter(ctx, &r, err); err != nil {
			return err
		}
	}
	return nil
}

func (s *rowSearch) readUntilError(ctx context.Context, r *liveRead, visit func(*coldload.Row) bool) error {
	var current coldload.Row // one variable escapes, instead of each row
	for row, err := range s.reader.RowsWithin(ctx, r.stream, r.from, coldload.Bounds{To: r.to, PublishedOnly: true}) {
		if err != nil {
			return err
		}
		current, r.from = row, row.Pos().Next()
		if !visit(&current) {
			break
		}
	}
	return nil
}

// resumeAfter returns a position after r.from, or the error if the read cannot continue.
func (s *rowSearch) resumeAfter(ctx context.Context, r *liveRead, cause error) (segment.Pos, error) {
	failure, ok := errors.AsType[*coldload.ReadError](cause)
	if !ok {
		failure = &coldload.ReadError{}
	}
	deleted := errors.Is(cause, coldload.ErrTrimmed) || errors.Is(cause, coldload.ErrDeleted)
	switch {
	case deleted && r.from.Less(failure.First):
		return failure.First, nil
	case isDamage(cause):
		return s.skipDamage(ctx, r, failure)
	case errors.Is(cause, catalog.ErrNotFound): // it was listed, so it has been forgotten, which follows the removal of its rows
		return r.to.Next(), nil
	}
	return r.from, cause
}

// skipDamage reports the rest of the damaged ref, or the hole before the next one.
func (s *rowSearch) skipDamage(ctx context.Context, r *liveRead, failure *coldload.ReadError) (next segment.Pos, _ error) {
	at := segment.Later(r.from, failure.At)
	plan, err := s.cat.Plan(ctx, catalog.PlanRequest{Stream: r.stream, From: at, Limit: 1})
	if err != nil {
		return next, err
	}
	u := Unchecked{Stream: r.stream, First: at, Last: r.to, Rows: 1, Reason: "the rows are corrupt; run strandline fsck"}
	if errors.Is(failure.Kind, coldload.ErrLost) {
		u.Reason = "the rows are lost; run strandline fsck"
	}
	next = r.to.Next()
	if len(plan.Refs) > 0 {
		ref := &plan.Refs[0]
		holeBefore := ref.PrevLast != (segment.Pos{}) && !ref.PrevLast.Less(at) && !plan.Dead(ref.PrevLast)
		otherObject := failure.Key != "" && failure.Key != ref.Key
		if (holeBefore || otherObject) && r.from.Less(ref.FirstPos()) {
			u.Last, next = segment.Later(at, ref.PrevLast), ref.FirstPos()
		} else {
			u.First, u.Last, next = segment.Later(at, ref.FirstPos()), ref.LastPos(), ref.LastPos().Next()
			u.Rows = max(min(ref.Rows, uint64(u.Last.Seq-u.First.Seq)+1), 1)
		}
	}
	r.damaged(u)
	return next, nil
}
