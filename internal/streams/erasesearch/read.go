package erasesearch

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// run reads the rows of a query that are in the bucket, whatever became of their transactions. It skips
// deleted rows, because the receipt covers those too. It returns the position that it has reached.
func (s *rowSearch) run(ctx context.Context, q chainread.Query, visit func(*chainread.Row) bool) (next segment.Pos, _ error) {
	q.Published, q.NoMirror, q.Raw, q.SkipDeleted = true, true, true, true
	read := s.view.NewRead(q)
	err := read.Run(ctx, visit)
	return read.Next(), err
}

// streamRange is rows of one stream. It is empty if to is zero.
type streamRange struct {
	stream   string
	from, to segment.Pos
	damaged  func(Unchecked)
}

func isDamage(err error) bool {
	return errors.Is(err, coldload.ErrLost) || errors.Is(err, coldload.ErrCorrupt) || errors.Is(err, segment.ErrCorrupt) || errors.Is(err, objstore.ErrCorrupt)
}

// readStream calls visit until that returns false, and continues after damaged rows.
func (s *rowSearch) readStream(ctx context.Context, r streamRange, visit func(*chainread.Row) bool) (err error) {
	for r.to != (segment.Pos{}) && !r.to.Less(r.from) {
		r.from, err = s.run(ctx, chainread.Query{Stream: r.stream, Range: chainread.Range{From: r.from, To: r.to}}, visit)
		if !isDamage(err) {
			return err
		}
		if r.from, err = s.skipDamage(ctx, &r, err); err != nil {
			return err
		}
	}
	return nil
}

// skipDamage reports the rest of the damaged ref, or the hole before the next one. It returns a position after r.from.
func (s *rowSearch) skipDamage(ctx context.Context, r *streamRange, damage error) (next segment.Pos, _ error) {
	failure, ok := errors.AsType[*coldload.ReadError](damage)
	if !ok {
		failure = &coldload.ReadError{}
	}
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

// chainQuery selects the rows of a chain. Both seqs are inclusive.
func chainQuery(c segment.Chain, from, to segment.Seq) chainread.Query {
	return chainread.Query{Chain: c, Range: chainread.Range{From: segment.Pos{Epoch: c.Epoch, Seq: from}, To: segment.Pos{Epoch: c.Epoch, Seq: to}}}
}
