package coldload

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// loadFooters reads the footers that refs need, and small stream objects along with theirs.
func (m *merge) loadFooters(ctx context.Context, refs []*catalog.Ref) footerSet {
	tailBytes, chunkBytes := m.tailBytes(refs), map[*catalog.Ref]int64{}
	for _, ref := range refs {
		if m.readsWithFooter(ref) {
			chunkBytes[ref] = ref.Stored
		}
	}
	return m.reader.loadFootersWith(ctx, refs, func(ref *catalog.Ref) int64 { return chunkBytes[ref] + tailBytes(ref) })
}

// readsWithFooter reports whether one GET should read a ref's whole object. A batch of them fits the scan's memory.
func (m *merge) readsWithFooter(ref *catalog.Ref) bool {
	startsObject := ref.Kind == catalog.RefStream && ref.Offset == 0
	if !m.st.byChunk || !startsObject || !needsFooter(ref) {
		return false
	}
	small := ref.Stored <= min(partBytes, m.reader.share()*3/4/int64(m.reader.smallGets()))
	inStretch := ref.First >= max(m.next, m.trims[ref.Stream]) && ref.Last <= m.st.end
	if !small || !inStretch || !m.times.covers(ref.MinTime, ref.MaxTime) {
		return false
	}
	return m.spans == nil || m.spans.WantsAll(spanOf(ref))
}

// holdChunks keeps the pieces that an object's bytes cover, in their stored form.
func (m *merge) holdChunks(ps []piece, object []byte) {
	for i := range ps {
		if p := &ps[i]; p.chunk.End() <= int64(len(object)) {
			m.chunks.put(p.storedID(), m.chunks.spares.clone(object[p.chunk.Offset:p.chunk.End()]), m.reader.share())
		}
	}
}
