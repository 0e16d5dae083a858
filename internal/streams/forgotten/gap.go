package forgotten

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// ErrGap is the cause of a read error that rests on the horizon alone.
var ErrGap = errors.New("a stream of this name may have had rows there that were deleted and then forgotten")

// IsResumed reports whether a row can precede a position. Otherwise a read from it is one from the start.
func IsResumed(from segment.Pos) bool { return segment.Pos{Epoch: 1, Seq: 1}.Less(from) }

// SkipGap returns the first position at or after from at which a read misses no row of a forgotten
// stream. p is the plan from there, and nil if the stream does not exist. It makes no query for a
// position among the rows of an existing stream.
func SkipGap(ctx context.Context, state catalog.StateStore, stream string, from segment.Pos, p *catalog.Plan) (segment.Pos, error) {
	if !IsResumed(from) {
		return from, nil
	}
	if p != nil && (len(p.Refs) == 0 || !from.Less(p.Refs[0].FirstPos()) || !mayBeFirst(p, &p.Refs[0])) {
		return from, nil
	}
	h, err := Of(ctx, state, stream)
	switch end := h.End(stream); {
	case err != nil || !from.Less(end):
		return from, err
	case p == nil:
		return end, nil
	case !h.mayEndIn(stream, from, p.Refs[0].FirstPos()):
		return from, nil
	}
	first := p.Refs[0].FirstPos()
	if live := p.LiveIn(first.Epoch); first.Less(live) {
		return live, nil
	}
	return first, nil
}

// mayBeFirst reports whether a ref may start its stream. A rebuild links such a ref to the
// shard's last expired row.
func mayBeFirst(p *catalog.Plan, r *catalog.Ref) bool {
	return r.PrevLast == segment.Pos{} || p.Dead(r.PrevLast) && !r.PrevLast.Less(p.Stream.LiveFrom)
}
