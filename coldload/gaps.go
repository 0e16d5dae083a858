package coldload

import (
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// deliverGap counts the cleaned rows of a gap frame. If the watcher wants gaps, it yields one row for
// those from next on. They can pass to, because only the end of a gap has an exact offset.
func (s *span) deliverGap(w *records.Watcher, f *segment.Frame, next, to segment.Seq, yield func(Row) bool) (_ segment.Seq, more bool, _ error) {
	stream, g, err := f.Gap()
	if err != nil {
		return next, false, s.corrupt(next, err.Error())
	}
	if g = g.Cut(s.ref.First, s.ref.Last); g.Rows == 0 {
		return next, true, nil
	}
	if string(stream) != s.ref.Stream || g.First <= s.last {
		return next, false, s.corrupt(next, fmt.Sprintf("cleaned row %d of stream %q follows row %d", g.First, stream, s.last))
	}
	s.last, s.rows, s.sum = g.Last, s.rows+g.Rows, s.sum+g.RowSum
	if part := g.Cut(next, g.Last); w.Gaps && part.Rows > 0 && max(next, g.First) <= to {
		w.First, w.Last, w.Offset, w.Count = uint64(part.First), uint64(part.Last), part.Offset, int(part.Rows)
		if !yield(Row{Epoch: s.ref.Epoch, Row: segment.Row{Seq: part.First, Time: part.MaxTime}}) {
			return next, false, nil
		}
	}
	return max(next, min(g.Last, to)+1), g.Last <= to, nil
}

// streamOf returns the stream of the first of some verified frames.
func streamOf(raw []byte) (string, error) {
	stream, _, _, err := segment.BatchSpan(raw[segment.FrameHeaderBytes:segment.FrameLen(raw)])
	return stream, err
}

// cleanedSince reports whether a newer plan has cleaned any rows of an older one. A paused read must
// not continue with their old values, whose tombstones may be gone when it gets there.
func cleanedSince(old, now []catalog.Ref) bool {
	return slices.ContainsFunc(now, func(r catalog.Ref) bool {
		return r.Codec.HasGaps() && !old[len(old)-1].LastPos().Less(r.FirstPos()) &&
			!slices.ContainsFunc(old, func(o catalog.Ref) bool { return o.Key == r.Key })
	})
}
