package mirroring

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// mirrorSpan is the part of a segment file that is written, but neither mirrored nor absorbed.
type mirrorSpan struct {
	mirrortable.Segment
	from, to int64
	first    segment.Seq
}

// unmirrored returns everything that a successor lacks, including local rows and earlier
// segments. Of the unsynced bytes it includes only those that the log has offered.
func (m *Mirror) unmirrored() (spans []mirrorSpan, size int64) {
	st := m.WAL().State() // first, so that every earlier segment is in Progress.Sealed or absorbed
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.gateOpen() || m.wanted < m.sent.next && !m.wantsFrame() {
		return nil, 0
	}
	return m.spansOf(&st)
}

// Backlog returns the written bytes that are neither mirrored nor absorbed.
func (m *Mirror) Backlog() int64 {
	st := m.WAL().State()
	m.mu.Lock()
	defer m.mu.Unlock()
	_, size := m.spansOf(&st)
	return size
}

// spansOf needs the progress lock.
func (m *Mirror) spansOf(st *wal.State) (spans []mirrorSpan, size int64) {
	p, sent := m.progress(), m.sent
	add := func(seg mirrortable.Segment, end int64) {
		span := mirrorSpan{Segment: seg, to: end, first: seg.Base}
		if seg.ID == sent.offset.Segment {
			span.from, span.first = sent.offset.Byte, sent.next
		}
		if seg.ID > p.Absorbed && seg.ID >= sent.offset.Segment && span.from < span.to {
			spans, size = append(spans, span), size+span.to-span.from
		}
	}
	last := p.Absorbed
	for i := range p.Sealed {
		seg := &p.Sealed[i]
		add(mirrortable.Segment{Chain: m.Chain, Term: seg.Term, ID: seg.ID, UUID: seg.UUID, Prev: seg.Prev, Base: seg.Base}, seg.Bytes)
		last = seg.ID
	}
	if st.Segment == last+1 && st.Durable.Segment == st.Segment {
		end := st.Durable.Byte
		if m.written.Segment == st.Segment {
			end = max(end, m.written.Byte)
		}
		add(mirrortable.Segment{Chain: m.Chain, Term: st.Start.Term, ID: st.Segment, UUID: st.UUID, Prev: st.Start.Prev, Base: st.Start.Base}, end)
	}
	return spans, size
}

// cutPieces also reserves their bytes.
func (m *Sender) cutPieces(s *Mirror, spans []mirrorSpan, key *mirror.Key) ([]mirrortable.Piece, error) {
	pieces := make([]mirrortable.Piece, len(spans))
	var raw, stored int64
	m.sealer.Effort = m.budget.effort(&s.load)
	for i, span := range spans {
		n := span.to - span.from
		m.raw = slices.Grow(m.raw[:0], int(n))[:n]
		err := s.WAL().ReadWritten(span.ID, m.raw, span.from)
		if err == nil {
			pieces[i], err = m.sealer.Seal(key, span.Segment, span.from, span.first, m.raw)
		}
		if err != nil {
			return nil, fmt.Errorf("read segment %d: %w", span.ID, err)
		}
		raw, stored = raw+n, stored+int64(len(pieces[i].Data))
	}
	m.budget.compressed(&s.load, raw, stored)
	return pieces, m.budget.reserve(&s.load, stored)
}

// mirrored records a piece that the catalog has.
func (m *Mirror) mirrored(p *mirrortable.Piece) {
	m.change(func() {
		m.sent = mirrorEnd{wal.Offset{Segment: p.ID, UUID: p.UUID, Byte: p.To}, p.Next}
		m.hold(p)
	})
}

// Suspend makes appends wait for the bucket until a segment is absorbed.
func (m *Mirror) Suspend(until segment.ID) {
	m.change(func() { m.suspended = max(m.suspended, until) })
}

// Extents returns a chain's mirrored segments.
func Extents(ctx context.Context, table mirrortable.Store, chain segment.Chain) ([]mirrortable.Extent, error) {
	if table.Known() == mirrortable.Unused {
		return nil, nil
	}
	extents, err := table.Extents(ctx, chain)
	if err != nil {
		return nil, fmt.Errorf("look for mirrored rows: %w", err)
	}
	return extents, nil
}
