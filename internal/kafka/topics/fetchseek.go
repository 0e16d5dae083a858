package topics

import (
	"context"

	"github.com/strandline/strandline/segment"
)

// frameSpan is the rows of a frame, and the offset of the first.
type frameSpan struct {
	first, last segment.Seq
	offset      int64
}

// seekOnDisk searches the frames between two positions for the part's offset. The row that it finds
// can be a deleted one, also of an earlier topic.
func (p *fetchPart) seekOnDisk(ctx context.Context, first, last segment.Pos) (at segment.Pos, found bool) {
	seq, found := searchFrames(first.Seq, last.Seq, p.offset, p.End, func(from, to segment.Seq) (span frameSpan, exists bool, err error) {
		err = p.open.log.Topics().ReadFrames(ctx, p.open.stream, from, to, func(f *segment.Frame) bool {
			o, _ := f.Origin() // ReadFrames has checked it
			span, exists = frameSpan{segment.Seq(o.First), segment.Seq(o.Last), firstOffset(f, 0)}, true
			return false
		})
		return span, exists, err
	})
	if !found {
		return segment.Pos{}, false
	}
	return segment.Pos{Epoch: last.Epoch, Seq: seq}, true
}

// searchFrames returns the seq of an offset below end. read returns a partition's first frame in a range.
//
// Each read costs a whole frame. So after the one at lo, the next few assume that the partition has
// an even share of the log. The rest bisect.
func searchFrames(lo, hi segment.Seq, offset, end int64, read func(from, to segment.Seq) (frameSpan, bool, error)) (_ segment.Seq, found bool) {
	const interpolated = 3
	var start int64 // the first offset from lo on
	for reads, mid := 0, lo; lo <= hi; reads++ {
		f, exists, err := read(mid, hi)
		rows := int64(f.last-f.first) + 1
		switch {
		case err != nil:
			return 0, false
		case !exists:
			hi = mid - 1
		case offset < f.offset:
			hi, end = mid-1, f.offset
		case offset < f.offset+rows:
			return f.first + segment.Seq(offset-f.offset), true
		default:
			lo, start = f.last+1, f.offset+rows
		}
		share := 0.5
		if reads < interpolated && start <= offset && offset < end {
			share = float64(offset-start) / float64(end-start)
		}
		mid = lo + segment.Seq(share*float64(hi-lo))
	}
	return 0, false
}
