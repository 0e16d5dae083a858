package coldload

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

const (
	// minOverlapBytes is the size from which a stretch takes long enough to prepare the next one meanwhile.
	minOverlapBytes = 1 << 20
	// preparedFor is how long prepared refs are used. A slower caller gains nothing from them.
	preparedFor = 10 * time.Second
)

// series is what the scans of a selection.Series share. They run one after another.
type series struct {
	ahead   *selection.Ahead
	spares  *spares
	buffers *buffers
	next    *prepared // may be nil
}

// prepared is a stretch that is planned, and whose downloads begin, while the previous one is yielded.
// The scan that takes it reads the watermark and the trims itself, and repeats whatever failed.
type prepared struct {
	scan    *scan // its chunks are nil if it continues the running scan
	stretch stretch
	err     error
	expires time.Time
	done    sync.WaitGroup
	stop    func()
}

// Release implements selection.Resources.
func (s *series) Release() {
	p := s.next
	if p == nil {
		return
	}
	s.next = nil
	p.stop()
	p.done.Wait()
	if p.scan.chunks != nil {
		p.scan.chunks.close()
	}
}

// joinSeries continues with the buffers of the previous scan, and the chunks that it has downloaded for this one.
func (sc *scan) joinSeries() {
	selected, ok := sc.only.(selection.Series)
	if !ok || selected.Ahead() == nil {
		return
	}
	ahead := selected.Ahead()
	s, ok := ahead.Held.(*series)
	if !ok {
		s = &series{ahead: ahead, spares: sc.chunks.spares, buffers: sc.buffers}
		ahead.Held = s
	}
	sc.series, sc.buffers, sc.chunks.spares = s, s.buffers, s.spares
	sc.progress = ahead.Progress
	sc.waveBytes = sc.reader.share() // a series is read to its end
	if p := sc.awaitPrepared(); p != nil && p.scan.chunks != nil {
		sc.chunks, p.scan.chunks = p.scan.chunks, nil
	}
}

// awaitPrepared returns what was prepared for the scan's chain, or nil.
func (sc *scan) awaitPrepared() *prepared {
	if sc.series == nil {
		return nil
	}
	p := sc.series.next
	if p == nil || p.scan.chain != sc.chain {
		return nil
	}
	p.done.Wait()
	return p
}

// nextStretch is refStretch, unless that stretch was prepared.
func (sc *scan) nextStretch(ctx context.Context, border segment.Seq) (stretch, error) {
	p := sc.awaitPrepared()
	if p == nil {
		return sc.refStretch(ctx, border)
	}
	sc.series.Release()
	fits := p.err == nil && p.scan.next == sc.next && p.stretch.end <= border
	if !fits || sc.reader.cfg.Clock().After(p.expires) {
		return sc.refStretch(ctx, border)
	}
	sc.selectedRefs = p.scan.selectedRefs // so that a second pass finds the same end
	return p.stretch, nil
}

// prepareNext starts on the next stretch of this chain or the first of the next chain, once the merge
// has requested all its chunks.
func (m *merge) prepareNext(ctx context.Context) {
	s := m.series
	if s == nil || m.failure != nil || !m.allRequested() || m.requestedBytes < minOverlapBytes {
		return
	}
	next := s.ahead.Next
	if m.st.end < m.bounds.To.Seq {
		next = selection.Range{Chain: m.chain, From: m.st.end + 1, To: m.bounds.To.Seq, Streams: m.only}
	}
	started := s.next != nil && s.next.scan.chain == next.Chain
	if started || next.Streams == nil {
		return
	}
	s.Release()
	sc := &scan{
		reader: m.reader, chain: next.Chain, next: next.From, trims: catalog.Trims{}, times: m.times,
		only: next.Streams, selectedRefs: m.selectedRefs, buffers: s.buffers, waveBytes: m.waveBytes, ttl: m.ttl, expires: m.expires,
	}
	sc.spans, _ = next.Streams.(selection.Spans)
	if m.progress != nil {
		sc.progress = &selection.Progress{InOrderBytes: m.progress.InOrderBytes}
	}
	if next.Chain != m.chain {
		sc.chunks = m.reader.newChunkSet()
		sc.chunks.spares = s.spares
	}
	s.next = sc.prepare(ctx, next.To)
}

// prepare runs in the background, and counts as a read in the Reader's memory.
func (sc *scan) prepare(ctx context.Context, to segment.Seq) *prepared {
	ctx, cancel := context.WithCancelCause(witness.Reading(ctx, sc.chain))
	end := sc.reader.begin()
	p := &prepared{scan: sc, expires: sc.reader.cfg.Clock().Add(min(preparedFor, sc.ttl))}
	p.stop = func() {
		cancel(errReaderDone)
		end()
	}
	p.done.Go(func() {
		p.stretch, p.err = sc.refStretch(ctx, to)
		if p.err != nil || sc.chunks == nil {
			return
		}
		m := sc.newMerge(&p.stretch)
		p.err = m.readAhead(ctx)
		m.wait()
	})
	return p
}
