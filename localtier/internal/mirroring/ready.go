package mirroring

import (
	"cmp"
	"errors"
	"sync/atomic"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
)

// lastError holds an error, or nil. It is safe for concurrent use.
type lastError struct{ err atomic.Pointer[error] }

func (l *lastError) set(err error) { l.err.Store(&err) }

func (l *lastError) get() error {
	if err := l.err.Load(); err != nil {
		return *err
	}
	return nil
}

// noteBucket keeps a result only if it shows whether the bucket is reachable.
func (l *lastError) noteBucket(err error) {
	if err == nil || errors.Is(err, witness.ErrUnchecked) || errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous) {
		l.set(err)
	}
}

// Obstacle returns why the shard cannot mirror rows without the bucket, or "".
func (m *Mirror) Obstacle() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.progress()
	switch {
	case p.LastTerm != m.Term():
		return "mirroring begins with a shard's first upload after a start"
	case !m.sender.keys.present.Load():
		return "the writer must store a new mirror key there"
	case p.Absorbed < m.suspended:
		return "mirroring is paused until the next upload"
	}
	return ""
}

// NoteUpload records the result of an attempt to publish.
func (m *Mirror) NoteUpload(err error) { m.uploadErr.noteBucket(err) }

// NotePoll records the result of a poll of the witness.
func (m *Sender) NotePoll(err error) { m.pollErr.noteBucket(err) }

// BucketOutage returns an error while uploads or polls cannot reach the bucket.
func (m *Mirror) BucketOutage() error { return cmp.Or(m.uploadErr.get(), m.sender.pollErr.get()) }

// VacuumError returns mirrortable.ErrVacuumBlocked while that pauses mirroring.
func (m *Sender) VacuumError() error { return m.vacuumErr.get() }
