package coldload

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/storage/objread"
	"github.com/strandline/strandline/internal/storage/selection"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// firstWaveBytes is a scan's initial read-ahead. It doubles with each wave.
	firstWaveBytes = 4 << 20
	// wavesAhead is how many waves are downloaded while earlier rows are merged.
	wavesAhead = 2
	// scanGapBytes replaces Config.GapBytes in scans, where a gap usually holds rows that are
	// downloaded at another time.
	scanGapBytes = 4 << 10
	// scanFetchBytes caps a GET, so that one wave uses several connections.
	scanFetchBytes = 2 << 20
)

// wave is the chunks that a merge needs next, downloaded in parallel.
type wave struct {
	first   segment.Seq
	cursors []*cursor
	groups  []group
	errs    []error // by group; read them after done
	done    sync.WaitGroup
}

// expand turns the next refs into pending cursors.
func (m *merge) expand(ctx context.Context) error {
	refs := m.refs[:footerBatch(m.refs, m.reader.smallGets())]
	m.refs = m.refs[len(refs):]
	if err := m.loadTrims(ctx, streamsOf(refs)); err != nil {
		return err
	}
	var wanted []*catalog.Ref
	for i := range refs {
		if ref := &refs[i]; m.wants(spanOf(ref)) {
			wanted = append(wanted, ref)
		}
	}
	footers := m.reader.loadFootersWith(ctx, wanted, m.tailBytes)
	for _, ref := range wanted {
		// From the ref's start: its chunks must add up to it, whichever of them are read.
		ps, err := footers.pieces(ref, 0)
		if err == nil {
			err = expect(ref, ps)
		}
		if err != nil {
			m.fail(ref.First, err)
			continue
		}
		m.enqueue(ps)
	}
	return nil
}

// enqueue adds the wanted pieces of one ref to pending. Unless the scan is a page, consecutive
// small chunks are queued at one position, so that they share a wave and a GET.
func (m *merge) enqueue(ps []piece) {
	var at segment.Seq
	var runBytes int64
	for i := range ps {
		p := &ps[i]
		if p.first() > m.st.end || !m.wants(p.span()) {
			continue
		}
		if runBytes += p.chunk.Stored; at == 0 || m.bounds.paged() || runBytes > segment.ChunkReadTarget/2 {
			at, runBytes = p.first(), p.chunk.Stored
		}
		heap.Push(&m.pending, &cursor{piece: *p, at: at})
	}
}

// wants reports whether a ref or chunk has to be read. In slots and around accepted losses,
// rows that are not shown are read too, because a missing seq has a meaning there.
func (m *merge) wants(s selection.Span) bool {
	switch {
	case s.Last < m.next:
		return false
	case m.st.dense:
		return true
	case s.Last < m.trims[s.Stream], m.spans != nil && !m.spans.Wants(s):
		return false
	}
	return m.times.overlaps(s.MinTime, s.MaxTime) || len(m.st.lost) > 0
}

func (m *merge) firstRef() segment.Seq {
	if len(m.refs) == 0 {
		return noSeq
	}
	return m.refs[0].First
}

// wantsWave reports whether to start another wave. A scan of spans has a small share and runs to its
// end, so it also reads ahead into the memory that interleaved streams leave free.
func (m *merge) wantsWave() bool {
	if len(m.waves) < wavesAhead {
		return true
	}
	return m.spans != nil && m.unmergedBytes+m.waveBytes*3/2 <= m.reader.share()
}

// readAhead starts waves until enough are in flight or nothing is left.
func (m *merge) readAhead(ctx context.Context) error {
	for m.wantsWave() {
		w := &wave{}
		m.waveBytes = min(max(2*m.waveBytes, firstWaveBytes), m.reader.share()/(2*wavesAhead+2))
		for size := int64(0); size < m.waveBytes && min(m.firstRef(), m.pending.lowest()) < m.failedAt; {
			if m.firstRef() <= m.pending.lowest() {
				if err := m.expand(ctx); err != nil {
					return err
				}
				continue
			}
			c := m.pending[0]
			heap.Pop(&m.pending)
			w.cursors, size = append(w.cursors, c), size+c.chunk.Raw
		}
		if len(w.cursors) == 0 {
			return nil
		}
		m.start(ctx, w)
	}
	return nil
}

// start downloads the chunks of a wave that are not held yet.
func (m *merge) start(ctx context.Context, w *wave) {
	var pieces []piece
	for _, c := range w.cursors {
		if m.chunks.get(&c.piece) == nil {
			pieces = append(pieces, c.piece)
		}
	}
	slices.SortFunc(pieces, func(a, b piece) int {
		return cmp.Or(cmp.Compare(a.ref.Key, b.ref.Key), cmp.Compare(a.chunk.Offset, b.chunk.Offset))
	})
	cfg := &m.reader.cfg
	w.first, w.groups = w.cursors[0].at, coalesce(pieces, m.gapBytes(), min(cfg.FetchBytes, scanFetchBytes))
	m.fillGaps(w)
	if m.spans != nil {
		w.groups = splitAtGaps(w.groups, m.spans.GapBytes())
	}
	for _, c := range w.cursors {
		m.unmergedBytes += chunkOverhead + c.chunk.Raw
	}
	w.errs = make([]error, len(w.groups))
	m.waves = append(m.waves, w)
	w.done.Go(func() {
		inParallel(len(w.groups), m.reader.smallGets()/wavesAhead, func(i int) {
			w.errs[i] = m.download(ctx, &w.groups[i], m.hold)
		})
	})
}

// fillGaps adds to a wave the pending chunks that its ranges cover anyway.
func (m *merge) fillGaps(w *wave) {
	m.pending = slices.DeleteFunc(m.pending, func(c *cursor) bool {
		i, _ := slices.BinarySearchFunc(w.groups, c, func(g group, c *cursor) int {
			return cmp.Or(cmp.Compare(g.pieces[0].ref.Key, c.ref.Key), cmp.Compare(g.offset+g.length, c.chunk.End()))
		})
		if i == len(w.groups) || w.groups[i].pieces[0].ref.Key != c.ref.Key || w.groups[i].offset > c.chunk.Offset {
			return false
		}
		w.groups[i].pieces, w.cursors = append(w.groups[i].pieces, c.piece), append(w.cursors, c)
		return true
	})
	heap.Init(&m.pending)
}

// receive waits for the oldest wave and adds its cursors to the merge.
func (m *merge) receive(ctx context.Context) error {
	w := m.waves[0]
	w.done.Wait()
	m.waves = slices.Delete(m.waves, 0, 1)
	for i, err := range w.errs {
		for j := 0; err != nil && j < len(w.groups[i].pieces); j++ {
			m.fail(w.groups[i].pieces[j].first(), err)
		}
	}
	for _, c := range w.cursors {
		if c.held = m.chunks.get(&c.piece); c.held == nil {
			m.fail(c.first(), errRefsChanged) // unless its download failed, two refs share the chunk
			continue
		}
		more, err := m.seek(ctx, c, m.next)
		if err != nil {
			return err
		}
		if more {
			heap.Push(&m.active, c)
		}
	}
	return nil
}

// download reads one range and passes each decoded chunk to use, which may keep it.
func (m *merge) download(ctx context.Context, g *group, use func(*piece, []byte) error) error {
	ref := g.pieces[0].ref
	decode := func(body []byte) error {
		for i := range g.pieces {
			p := &g.pieces[i]
			raw, err := m.chunks.spares.decode(&p.chunk, body[p.chunk.Offset-g.offset:][:p.chunk.Stored])
			if err != nil {
				return &badChunk{ref: p.ref, offset: p.chunk.Offset, err: err}
			}
			if err := use(p, raw); err != nil {
				return &badChunk{ref: p.ref, offset: p.chunk.Offset, err: err}
			}
		}
		return nil
	}
	if body := m.chunks.body(ref.Key); int64(len(body)) >= g.offset+g.length && decode(body[g.offset:]) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	body := m.buffers.lend(g.length, m.reader.share()/4)
	defer m.buffers.back(body)
	return objread.Confirm(func() error {
		return m.reader.eachBucket(ctx, ref, func(s *objstore.Store) error {
			if _, err := s.ReadInto(ctx, ref.Key, g.offset, body); err != nil {
				return err
			}
			return decode(body)
		})
	})
}

// hold verifies a chunk's rows and keeps it.
func (m *merge) hold(p *piece, raw []byte) error {
	if err := p.verify(raw); err != nil {
		return err
	}
	m.chunks.put(p, raw, m.reader.share())
	return nil
}

// verify checks a decoded chunk's frames, and that it holds exactly the rows expected of it.
func (p *piece) verify(raw []byte) error {
	t, err := segment.TallyFrames(raw)
	if err != nil {
		return err
	}
	if t.Rows > 0 { // TallyFrames has checked that all frames are of one stream
		stream, err := streamOf(raw)
		if err != nil {
			return err
		}
		if stream != p.ref.Stream {
			return fmt.Errorf("%w: the chunk holds rows of stream %q", ErrCorrupt, stream)
		}
	}
	if t.First < p.first() || t.Last > p.last() {
		if _, t, err = segment.CutRows(raw, p.first(), p.last()); err != nil {
			return err
		}
	}
	if p.holds != nil && (t.Rows != p.holds.rows || t.RowSum != p.holds.sum) {
		return fmt.Errorf("%w: it holds %d rows of sum %016x, but should hold %d of %016x", ErrCorrupt, t.Rows, t.RowSum, p.holds.rows, p.holds.sum)
	}
	return nil
}
