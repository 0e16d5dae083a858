package coldload

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// stopAtExpired shortens a plan so that it ends before rows that retention removed from the
// middle or the end of the stream. Such gaps exist in data whose epochs expired out of order.
// The rows before the gap are delivered first; the next plan starts at the gap and fails
// with ErrTrimmed (I7).
func stopAtExpired(p *catalog.Plan, from, to segment.Pos) error {
	next := later(from, p.LiveFrom)
	for i := 0; i <= len(p.Refs); i++ {
		resume, gap := expiredBefore(p, i, next)
		// A watermark removes a prefix of its epoch, so a gap starts in a later epoch than next.
		if gap && (to == (segment.Pos{}) || to.Epoch > next.Epoch) {
			if i == 0 {
				return &ReadError{Stream: p.Stream.Name, At: next, First: resume, Kind: ErrTrimmed, Detail: "retention deleted the next rows"}
			}
			p.Refs, p.More = p.Refs[:i], true
			return nil
		}
		if i < len(p.Refs) {
			next = p.Refs[i].LastPos().Next()
		}
	}
	return nil
}

// expiredBefore reports whether the stream had rows between next and the first live row of
// ref i, and where to resume. An i past the last ref means the end of the stream.
func expiredBefore(p *catalog.Plan, i int, next segment.Pos) (resume segment.Pos, gap bool) {
	expired := func(row segment.Pos) bool { return !row.Less(next) && p.Dead(row) }
	if i == len(p.Refs) {
		return p.LiveIn(p.Stream.Last.Epoch), !p.More && expired(p.Stream.Last)
	}
	ref := &p.Refs[i]
	if expired(ref.FirstPos()) {
		return p.LiveIn(ref.Epoch), true
	}
	return p.LiveIn(ref.PrevLast.Epoch), expired(ref.PrevLast)
}
