package mirroring

import (
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// The sender copies frames as soon as they are written, so its commit overlaps their fsync. Rows count
// as mirrored only once both have succeeded. A failed write is never copied, and a failed fsync ends the
// log, so no term gives a mirrored row's seq to another row. After a power cut the catalog may have
// rows that the disk lacks; the restarted writer then publishes them as a new owner would.

// Written implements wal.Copier.
func (m *Mirror) Written(w wal.Written) {
	if m.MirrorTable.Known() != mirrortable.Enabled {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.written, m.unsynced = w.End, w.First
	m.wanted = max(m.wanted, w.Next-1)
	if m.gateOpen() {
		m.queue()
	}
}

// Synced implements wal.Copier.
func (m *Mirror) Synced() {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.NextLocked()
	m.unsynced = 0
	if m.NextLocked() > before {
		m.notify()
	}
}

// NextLocked returns the seq after the last row that is both mirrored and fsynced. The progress lock is held.
func (m *Mirror) NextLocked() segment.Seq {
	if m.unsynced == 0 {
		return m.sent.next
	}
	return min(m.sent.next, m.unsynced)
}
