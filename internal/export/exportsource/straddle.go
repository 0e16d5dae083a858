package exportsource

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// lastStored returns the last row of a partly trimmed ref from one seq to another, or 0. known is false
// if the object cannot be read, for example because it was rewritten meanwhile.
func (r *run) lastStored(ctx context.Context, ref *catalog.Ref, from, to segment.Seq) (last segment.Seq, known bool) {
	chunks := []catalog.Ref{*ref}
	if ref.Chunks != 1 {
		split, err := r.frames.SplitRefs(ctx, []*catalog.Ref{ref})
		if err != nil || len(split[0]) == 0 {
			return 0, false
		}
		chunks = split[0]
	}
	for _, chunk := range slices.Backward(chunks) {
		if chunk.First > to || chunk.Last < from {
			continue
		}
		frames, err := r.frames.RefFrames(ctx, []*catalog.Ref{&chunk})
		if err != nil {
			return 0, false
		}
		_, rows, err := segment.CutRows(frames[0], from, to)
		if err != nil || rows.Rows > 0 {
			return rows.Last, err == nil
		}
	}
	return 0, true
}
