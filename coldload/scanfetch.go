package coldload

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

const (
	// firstWaveBytes is a scan's initial read-ahead, in decoded bytes. It doubles with each wave.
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
	footers := m.loadFooters(ctx, wanted)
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
		if m.readsWithFooter(ref) {
			m.holdChunks(ps, footers[ref.Key].body)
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
		if runBytes += p.chunk.Stored; at == 0 || m.bounds.paged() || runBytes > m.maxRunBytes() {
			at, runBytes = p.first(), p.chunk.Stored
		}
		m.pending.push(&cursor{piece: *p, at: at})
	}
}

// maxRunBytes is how much of one stream is requested at once. Few selected streams get longer GETs.
func (m *merge) maxRunBytes() int64 {
	const least = segment.ChunkReadTarget / 2
	if m.only == nil {
		return least
	}
	streams := int64(max(len(m.trims), 1))
	allRuns := m.reader.share() / 4
	if m.st.byChunk {
		allRuns = m.runsBytes()
	}
	return min(max(allRuns/streams, least), scanFetchBytes)
}

// runsBytes is the size of one run of every stream in a scan by chunk. Interleaved streams need them all at once.
func (m *merge) runsBytes() int64 { return m.reader.share() * 2 / 3 }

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

// heldBytes is the memory that a requested chunk takes for most of its time.
func (m *merge) heldBytes(c *cursor) int64 {
	if m.st.byChunk {
		return chunkOverhead + c.chunk.Stored
	}
	return chunkOverhead + c.chunk.Raw
}

// wantsWave reports whether to start another wave. Chunks that are yielded whole wait in their stored
// form, so more of them fit.
func (m *merge) wantsWave() bool {
	if len(m.waves) < wavesAhead {
		return true
	}
	if !m.st.byChunk {
		return false
	}
	nothingMerged := m.unmergedBytes == m.startedBytes
	if nothingMerged {
		return m.unmergedBytes < m.runsBytes()
	}
	return m.unmergedBytes <= m.reader.share()/3
}

// readAhead starts waves until enough are in flight or nothing is left.
func (m *merge) readAhead(ctx context.Context) error {
	for m.wantsWave() {
		w, err := m.nextWave(ctx)
		if w == nil {
			return err
		}
		m.start(ctx, w)
	}
	return nil
}

// allRequested reports whether no readable chunk is left for another wave.
func (m *merge) allRequested() bool { return min(m.firstRef(), m.pending.lowest()) >= m.failedAt }

// nextWave takes the next chunks, and does not split a run of one stream. It returns nil if there are none.
func (m *merge) nextWave(ctx context.Context) (*wave, error) {
	share := m.reader.share()
	m.waveBytes = min(max(2*m.waveBytes, firstWaveBytes), share*2/3)
	var taken []*cursor
	for raw, stored := int64(0), int64(0); !m.allRequested(); {
		full := raw >= m.waveBytes || stored >= share/(2*wavesAhead+2)
		if full && m.pending.lowest() != taken[len(taken)-1].at {
			break
		}
		if m.firstRef() <= m.pending.lowest() {
			if err := m.expand(ctx); err != nil {
				return nil, err
			}
			continue
		}
		c := m.pending.pop()
		taken, raw, stored = append(taken, c), raw+c.chunk.Raw, stored+c.chunk.Stored
	}
	if len(taken) == 0 {
		return nil, nil
	}
	return &wave{first: taken[0].at, cursors: taken}, nil
}

// start downloads the chunks of a wave that are not held yet.
func (m *merge) start(ctx context.Context, w *wave) {
	slices.SortFunc(w.cursors, func(a, b *cursor) int {
		return cmp.Or(strings.Compare(a.ref.Key, b.ref.Key), cmp.Compare(a.chunk.Offset, b.chunk.Offset))
	})
	pieces := make([]piece, 0, len(w.cursors))
	for _, c := range w.cursors {
		if !m.chunks.has(&c.piece) {
			pieces = append(pieces, c.piece)
		}
	}
	w.groups = coalesce(pieces, m.reader.gapWithin(m.times, pieces, m.gapBytes()), m.maxFetchBytes(), math.MaxInt64)
	m.fillGaps(w)
	if m.spans != nil {
		w.groups = splitAtGaps(w.groups, m.spans.GapBytes())
	}
	for _, c := range w.cursors {
		m.unmergedBytes += m.heldBytes(c)
		m.startedBytes += m.heldBytes(c)
		m.requestedBytes += c.chunk.Raw
	}
	w.errs = make([]error, len(w.groups))
	m.waves = append(m.waves, w)
	w.done.Go(func() {
		inParallel(len(w.groups), m.reader.smallGets()/wavesAhead, func(i int) {
			w.errs[i] = m.download(ctx, &w.groups[i])
		})
	})
}

// maxFetchBytes caps a GET. A scan by chunk reads far enough ahead for long ones, except in the wave that it waits for.
func (m *merge) maxFetchBytes() int64 {
	if m.st.byChunk && len(m.waves) > 0 {
		return m.reader.cfg.FetchBytes
	}
	return min(m.reader.cfg.FetchBytes, scanFetchBytes)
}

// fillGaps adds to a wave the pending chunks that its ranges cover anyway.
func (m *merge) fillGaps(w *wave) {
	m.pending.removeIf(func(c *cursor) bool {
		i, _ := slices.BinarySearchFunc(w.groups, c, func(g group, c *cursor) int {
			return cmp.Or(strings.Compare(g.pieces[0].ref.Key, c.ref.Key), cmp.Compare(g.offset+g.length, c.chunk.End()))
		})
		if i == len(w.groups) || w.groups[i].pieces[0].ref.Key != c.ref.Key || w.groups[i].offset > c.chunk.Offset {
			return false
		}
		w.groups[i].pieces, w.cursors = append(w.groups[i].pieces, c.piece), append(w.cursors, c)
		return true
	})
}

// receive waits for the oldest wave and queues its chunks for decoding.
func (m *merge) receive() {
	w := m.waves[0]
	w.done.Wait()
	m.waves = slices.Delete(m.waves, 0, 1)
	for i, err := range w.errs {
		for j := 0; err != nil && j < len(w.groups[i].pieces); j++ {
			m.fail(w.groups[i].pieces[j].first(), err)
		}
	}
	for _, c := range w.cursors {
		c.at = c.first()
		m.downloaded.push(c)
	}
}

// download reads one range and holds its chunks in their stored form.
func (m *merge) download(ctx context.Context, g *group) error {
	body := m.chunks.body(g.pieces[0].ref.Key)
	if int64(len(body)) >= g.offset+g.length {
		body = body[g.offset:]
	} else {
		body = m.buffers.lend(g.length, m.reader.share()/2)
		defer m.buffers.back(body)
		if err := m.reader.download(ctx, g, body); err != nil {
			return err
		}
	}
	for i := range g.pieces {
		p := &g.pieces[i]
		m.chunks.put(p.storedID(), m.chunks.spares.clone(g.storedIn(body, p)), m.reader.share())
	}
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
