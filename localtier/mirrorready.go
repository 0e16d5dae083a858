package localtier

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/internal/state/mirrortable"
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
	if err == nil || isUnchecked(err) || errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous) {
		l.set(err)
	}
}

// mirrorRefusal returns an error if default appends are mirrored, and wait for an unreachable bucket
// on every shard. One such shard is not enough: any writer may have an idle one, and an outage would
// then take them all out of service.
func (w *Writer) mirrorRefusal() (err error) {
	if w.DefaultAck() != AckMirrored || w.opts.mirror.Known() != mirrortable.Enabled {
		return nil
	}
	for _, s := range w.held() {
		// Uploads and polls are both retried without appends, which an unready writer does not get.
		obstacle, outage := s.mirrorObstacle(), cmp.Or(s.mirror.uploadErr.get(), s.limits.mirror.pollErr.get())
		if obstacle == "" || outage == nil {
			return nil
		}
		err = fmt.Errorf("mirrored appends wait for the bucket, because %s: %w; restore access to the bucket (see strandline doctor)", obstacle, outage)
	}
	return err
}

// mirrorObstacle returns why the shard cannot mirror rows without the bucket, or "".
func (s *shardLog) mirrorObstacle() string {
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.row.LastTerm != s.term:
		return "mirroring begins with a shard's first upload after a start"
	case !s.limits.mirror.keys.present.Load():
		return "the writer must store a new mirror key there"
	case p.absorbed < s.mirror.suspended:
		return "mirroring is paused until the next upload"
	}
	return ""
}
