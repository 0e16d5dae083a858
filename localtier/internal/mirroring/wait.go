package mirroring

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// mirrorPatience is how long an append waits for the mirror before it also asks for an upload.
const mirrorPatience = time.Second

// uploadTrips extends it. Registering an upload takes more round trips than this, and blocks the mirror meanwhile.
const uploadTrips = 4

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

// Wait returns once a durable row is mirrored or its segment is absorbed or stored. While the
// mirror cannot take the row, the segment is sealed early, as for AckShared.
func (m *Mirror) Wait(ctx context.Context, id segment.ID, row segment.Seq) error {
	return m.WaitAll(ctx, id, row, 1)
}

// WaitAll is Wait for several appends that end at row. Their number matters only to the counters.
func (m *Mirror) WaitAll(ctx context.Context, id segment.ID, row segment.Seq, appends int64) error {
	return m.wait(ctx, wal.Offset{Segment: id}, row, appends)
}

// WaitFrame is Wait for a durable frame without rows that ends at end. row is any row of its segment,
// because a takeover publishes only segments with mirrored rows.
func (m *Mirror) WaitFrame(ctx context.Context, end wal.Offset, row segment.Seq) error {
	return m.wait(ctx, end, row, 0)
}

// wait needs the bytes before end only if end.Byte is set.
func (m *Mirror) wait(ctx context.Context, end wal.Offset, row segment.Seq, appends int64) error {
	id, waitUpload := end.Segment, m.shard.WaitStored
	if end.Byte > 0 { // only the catalog serves a consumer's position
		waitUpload = m.shard.WaitShared
	}
	if m.MirrorTable.Known() != mirrortable.Enabled {
		m.fallbacks.Add(appends)
		return waitUpload(ctx, id)
	}
	patience := time.NewTicker(mirrorPatience + m.Delays().Trips(uploadTrips))
	defer patience.Stop()
	for fallback, sealing := false, false; ; {
		state := m.request(end, row)
		if state.done {
			if !sealing {
				m.acked.Add(appends)
			}
			return nil
		}
		// The shard knows what becomes of a row whose shard has stopped or whose disk has failed.
		if state.stopped {
			return waitUpload(ctx, id)
		}
		if fallback && m.WAL().Err() != nil {
			return waitUpload(ctx, id)
		}
		needsUpload := fallback || state.unavailable
		if needsUpload && !sealing {
			sealing, fallback = true, true
			m.fallbacks.Add(appends)
			m.sealer.Want(id)
		}
		select {
		case <-state.mirrorChanged:
		case <-state.chainChanged:
		case <-patience.C:
			fallback = true
		case <-ctx.Done():
			return fmt.Errorf("the rows are durable in %s, but not yet known to be mirrored or in the bucket: %w", m.Dir, context.Cause(ctx))
		}
	}
}

// Overdue reports whether the writer's commit in flight has taken about as long as appends wait for it.
func (m *Mirror) Overdue() bool {
	began := time.Duration(m.sender.sending.Load())
	return began != 0 && time.Since(m.sender.created)-began > mirrorPatience*9/10+m.Delays().Trips(uploadTrips)
}

type mirrorState struct {
	done, stopped, unavailable  bool
	mirrorChanged, chainChanged <-chan struct{}
}

// request reports whether a row is safe, and otherwise asks the sender for it.
func (m *Mirror) request(end wal.Offset, row segment.Seq) mirrorState {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.progress()
	lacksFrame := end.Byte > 0 && precedes(m.sent.offset, end)
	published, mirrored := p.Absorbed >= end.Segment, m.NextLocked() > row && !lacksFrame
	stored := p.Stored >= end.Segment && end.Byte == 0
	if published || mirrored || stored {
		return mirrorState{done: true}
	}
	m.wanted = max(m.wanted, row)
	if lacksFrame && precedes(m.wantedEnd, end) {
		m.wantedEnd = end
	}
	open := m.gateOpen()
	unregistered := row >= p.NextSeq // the chain row advances just before p.Absorbed
	unsent := row >= m.sent.next || lacksFrame
	if open && unregistered && unsent {
		m.queue()
	}
	return mirrorState{stopped: p.Stopped, unavailable: !open || m.failed, mirrorChanged: m.ChangedLocked(), chainChanged: p.Changed}
}

// queue makes the sender look at the shard. The progress lock is held.
func (m *Mirror) queue() {
	if !m.queued {
		m.queued = true
		m.sender.enqueue(m)
	}
}

func precedes(a, b wal.Offset) bool {
	return a.Segment < b.Segment || a.Segment == b.Segment && a.Byte < b.Byte
}

// wantsFrame reports whether a caller of WaitFrame still needs the sender. The progress lock is held.
func (m *Mirror) wantsFrame() bool {
	return m.wantedEnd.Segment > m.progress().Absorbed && precedes(m.sent.offset, m.wantedEnd)
}

// gateOpen reports whether the catalog is expected to accept pieces. The gate opens with the
// term's first slot. The progress lock is held.
func (m *Mirror) gateOpen() bool {
	p := m.progress()
	termHasSlot := p.LastTerm == m.Term()
	suspended := p.Absorbed < m.suspended
	catchingUp := p.Stored > p.Absorbed // the pieces would have to repeat all stored slots
	return !p.Stopped && termHasSlot && !suspended && !catchingUp
}

// change runs f with m.mu held, and wakes the appends that wait for the mirror.
func (m *Mirror) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
	m.notify()
}

// notify needs the progress lock.
func (m *Mirror) notify() {
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// ReleaseLocked stops counting the pieces of segments through id. The progress lock is held.
func (m *Mirror) ReleaseLocked(id segment.ID) {
	for len(m.held) > 0 && m.held[0].id <= id {
		m.sender.held.Add(-m.held[0].bytes)
		if timer := m.held[0].seal; timer != nil {
			timer.Stop()
		}
		m.held = m.held[1:]
	}
}

// hold counts a stored piece against SenderOptions.MaxBytes. The progress lock is held.
func (m *Mirror) hold(p *mirrortable.Piece) {
	if progress := m.progress(); p.ID <= progress.Absorbed || progress.Stopped {
		return
	}
	if n := len(m.held); n == 0 || m.held[n-1].id < p.ID {
		m.held = append(m.held, heldSegment{id: p.ID, seal: m.limitAge(p.ID)})
	}
	m.held[len(m.held)-1].bytes += int64(len(p.Data))
	m.sender.held.Add(int64(len(p.Data)))
}

// limitAge schedules the seal of a segment that has just got its first piece.
func (m *Mirror) limitAge(id segment.ID) *time.Timer {
	if m.segmentAge <= mirrortable.MaxSealDelay {
		return nil
	}
	return time.AfterFunc(mirrortable.MaxSealDelay, func() { m.sealer.Want(id) })
}
