package localtier

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// mirrorPatience is how long an append waits for the mirror before it also asks for an upload.
const mirrorPatience = time.Second

// shardMirror is the state of a shard's mirrored rows.
type shardMirror struct {
	acked, fallbacks atomic.Int64
	uploadErr        lastError // set while the publisher cannot reach the bucket

	// The fields below are under progress.mu.
	sent      mirrorEnd
	held      []heldSegment // mirrored and not absorbed, in order
	wanted    segment.Seq   // the last row that an append has waited for
	queued    bool          // the sender will look at the shard
	suspended segment.ID    // appends fall back until this segment is absorbed
	failed    bool          // the last attempt to send failed
	changed   chan struct{} // closed when sent, suspended or failed changes; nil if nobody waits
}

// mirrorEnd is how far a shard is mirrored, from its first unabsorbed byte.
type mirrorEnd struct {
	offset wal.Offset
	next   segment.Seq
}

type heldSegment struct {
	id    segment.ID
	bytes int64
	seal  *time.Timer // nil if the segment age seals it soon enough
}

func (m *shardMirror) notify() {
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// DefaultAck returns what AckDefault currently means.
func (w *Writer) DefaultAck() Ack { return w.EffectiveAck(AckDefault) }

func (w *Writer) configuredAck() Ack {
	switch {
	case w.opts.Config.Ack != AckDefault:
		return w.opts.Config.Ack
	case w.opts.mirror.Known() == mirrortable.Enabled:
		return AckMirrored
	}
	return AckLocal
}

// waitMirrored returns once a durable row is mirrored or its segment is absorbed. While the
// mirror cannot take the row, the segment is sealed early, as for AckShared.
func (s *shardLog) waitMirrored(ctx context.Context, id segment.ID, row segment.Seq) error {
	if s.mirrorTable.Known() != mirrortable.Enabled {
		s.mirror.fallbacks.Add(1)
		return s.waitShared(ctx, id)
	}
	patience := time.NewTicker(mirrorPatience)
	defer patience.Stop()
	for fallback, sealing := false, false; ; {
		state := s.requestMirror(id, row)
		if state.done {
			if !sealing {
				s.mirror.acked.Add(1)
			}
			return nil
		}
		// waitShared knows what becomes of a row whose shard has stopped or whose disk has failed.
		if state.stopped {
			return s.waitShared(ctx, id)
		}
		if fallback && s.wal.Err() != nil {
			return s.waitShared(ctx, id)
		}
		needsUpload := fallback || state.unavailable
		if needsUpload && !sealing {
			sealing, fallback = true, true
			s.mirror.fallbacks.Add(1)
			s.sealer.Want(id)
		}
		select {
		case <-state.mirrorChanged:
		case <-state.chainChanged:
		case <-patience.C:
			fallback = true
		case <-ctx.Done():
			return fmt.Errorf("the rows are durable in %s, but not yet known to be mirrored or in the bucket: %w", s.dir, context.Cause(ctx))
		}
	}
}

type mirrorState struct {
	done, stopped, unavailable  bool
	mirrorChanged, chainChanged <-chan struct{}
}

// requestMirror reports whether a row is safe, and otherwise asks the sender for it.
func (s *shardLog) requestMirror(id segment.ID, row segment.Seq) mirrorState {
	p, m := &s.progress, &s.mirror
	p.mu.Lock()
	defer p.mu.Unlock()
	published, mirrored := p.absorbed >= id, m.sent.next > row
	if published || mirrored {
		return mirrorState{done: true}
	}
	m.wanted = max(m.wanted, row)
	open := s.gateOpen()
	unregistered := row >= p.row.NextSeq // the chain row advances just before p.absorbed
	if open && !m.queued && unregistered {
		m.queued = true
		s.limits.mirror.enqueue(s)
	}
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return mirrorState{stopped: p.stopped != nil, unavailable: !open || m.failed, mirrorChanged: m.changed, chainChanged: p.changed}
}

// gateOpen reports whether the catalog is expected to accept pieces. The gate opens with the
// term's first slot. progress.mu is held.
func (s *shardLog) gateOpen() bool {
	p := &s.progress
	termHasSlot := p.row.LastTerm == s.term
	suspended := p.absorbed < s.mirror.suspended
	return p.stopped == nil && termHasSlot && !suspended
}

// changeMirror runs f with progress.mu held, and wakes the appends that wait for the mirror.
func (s *shardLog) changeMirror(f func(m *shardMirror)) {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	f(&s.mirror)
	s.mirror.notify()
}

// releaseMirrored stops counting the pieces of segments through id. progress.mu is held.
func (s *shardLog) releaseMirrored(id segment.ID) {
	m := &s.mirror
	for len(m.held) > 0 && m.held[0].id <= id {
		s.limits.mirror.held.Add(-m.held[0].bytes)
		if timer := m.held[0].seal; timer != nil {
			timer.Stop()
		}
		m.held = m.held[1:]
	}
}

// holdMirrored counts a stored piece against Config.MirrorMax. progress.mu is held.
func (s *shardLog) holdMirrored(p *mirrortable.Piece) {
	m := &s.mirror
	if p.ID <= s.progress.absorbed || s.progress.stopped != nil {
		return
	}
	if n := len(m.held); n == 0 || m.held[n-1].id < p.ID {
		m.held = append(m.held, heldSegment{id: p.ID, seal: s.limitAge(p.ID)})
	}
	m.held[len(m.held)-1].bytes += int64(len(p.Data))
	s.limits.mirror.held.Add(int64(len(p.Data)))
}

// limitAge schedules the seal of a segment that has just got its first piece.
func (s *shardLog) limitAge(id segment.ID) *time.Timer {
	if s.cfg.WAL.SegmentAge <= mirrortable.MaxSealDelay {
		return nil
	}
	return time.AfterFunc(mirrortable.MaxSealDelay, func() { s.sealer.Want(id) })
}
