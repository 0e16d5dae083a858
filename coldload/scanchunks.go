package coldload

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// A caller that needs no order between streams gets whole chunks, by their first row. The scan then
// holds a few decoded chunks instead of one for each interleaved stream, and needs no spool.
//
// Such a window has rows beyond its end. It still ends at or after the first row of each of its
// chunks, so a missing ref is noticed before a later row of its stream is yielded.
const (
	// maxSeqsAhead is how far a window's rows may lie beyond its start. It bounds each set of seqs to 4 MiB.
	maxSeqsAhead = 1 << 25
	// maxWindowRows ends a window within a chunk.
	maxWindowRows = 1 << 16
)

// yieldsChunks reports whether a stretch, whose refs are sorted, is yielded chunk by chunk.
func (sc *scan) yieldsChunks(st *stretch) bool {
	stopsAtLoss := len(st.lost) > 0 || sc.loss != nil
	if sc.progress == nil || stopsAtLoss {
		return false
	}
	var size int64
	ends := map[string]segment.Seq{}
	for i := range st.refs {
		ref := &st.refs[i]
		if ref.First <= ends[ref.Stream] { // a rewrite came between two pages of refs
			return false
		}
		if hasLongHole(ref) {
			return false
		}
		ends[ref.Stream] = ref.Last
		size += ref.Raw
	}
	return size >= sc.progress.InOrderBytes
}

// hasLongHole reports whether a slot's ref spans more seqs than a slot has rows in practice. A set
// of seqs would take a step for every 64 of them, whereas a merge in order passes a hole at once.
func hasLongHole(ref *catalog.Ref) bool {
	return ref.Kind == catalog.RefSlot && ref.Last-ref.First > maxSeqsAhead
}

// takeChunks fills w with the next chunks that begin at or before decodedTo.
func (m *merge) takeChunks(ctx context.Context, w *window, decodedTo segment.Seq) error {
	w.reset()
	m.taken.DropBefore(m.next)
	m.progress.Yielded.DropBefore(m.next)
	limit := m.next + min(m.st.end-m.next, maxSeqsAhead)
	var size int64
	for m.active.lowest() <= min(decodedTo, limit) && size < windowBytes && w.frames.rows < maxWindowRows {
		size += m.active.top().chunk.Raw
		if err := m.takeChunk(ctx, w, limit); err != nil {
			return err
		}
	}
	w.end = min(decodedTo, m.active.lowest()-1)
	return nil
}

// takeChunk adds the lowest cursor's rows up to a seq to w.
func (m *merge) takeChunk(ctx context.Context, w *window, limit segment.Seq) error {
	c := m.active.top()
	w.streams = append(w.streams, c.ref.Stream)
	for c.at <= limit && w.frames.rows < maxWindowRows {
		last := min(c.held.last, c.last(), limit)
		if !m.taken.Add(c.at, last) {
			return m.doubt(ctx, m.st, m.corrupt(c, fmt.Sprintf("another stream also has a row from %d to %d", c.at, last)))
		}
		more, err := m.takeThrough(ctx, w, c, last)
		if !more {
			m.retireTop(w)
			return err
		}
	}
	m.active.topAdvanced()
	return nil
}

// check returns an error unless every seq up to the window's end has one row or is explained.
func (m *merge) check(ctx context.Context, w *window) error {
	if m.st.byChunk {
		if m.taken.HasAll(m.next, w.end) {
			return nil
		}
		if err := m.confirm(ctx, m.st); err != nil {
			return err
		}
		return m.links(ctx)
	}
	missing, err := w.check()
	if err != nil {
		return m.doubt(ctx, m.st, err)
	}
	if missing {
		return w.explain(ctx)
	}
	return nil
}
