package erasure

import "github.com/strandline/strandline/segment"

// Apply replaces the erased rows from first to last with gaps. It returns frames itself if they have
// no such row, and otherwise appends the result to dst, which must not overlap frames.
//
// Each frame is cleaned alone, so the tally of a ref that has only some of the frames still holds.
// A packed or sparse frame that loses a row becomes plain.
func (s Seqs) Apply(dst, frames []byte, first, last segment.Seq) ([]byte, error) {
	if !s.Overlaps(first, last) {
		return frames, nil
	}
	erased := func(r *segment.Row) bool { return first <= r.Seq && r.Seq <= last && s.Has(r.Seq) }
	var plain []byte
	copied := 0 // dst has the frames before this offset
	for end := 0; end < len(frames); {
		f, n, err := segment.ParseChunkFrame(frames[end:])
		if err != nil {
			return nil, err
		}
		start := end
		end += n
		from, to, err := f.Span()
		if err != nil {
			return nil, err
		}
		if f.Kind == segment.KindGap || !s.Overlaps(max(from, first), min(to, last)) {
			continue
		}
		if plain, err = segment.Unpack(plain[:0], frames[start:end]); err != nil {
			return nil, err
		}
		withGaps, rows, err := segment.CleanFrames(nil, plain, erased)
		if err != nil {
			return nil, err
		}
		if rows > 0 { // a sparse frame may already have the gaps
			dst = append(append(dst, frames[copied:start]...), withGaps...)
			copied = end
		}
	}
	if copied == 0 {
		return frames, nil
	}
	return append(dst, frames[copied:]...), nil
}
