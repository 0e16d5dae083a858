package localtier

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// The log seals by size and age. Two more reasons are known here only: a shared
// acknowledgement that waits, and a segment with very many streams.

// newSealBudget paces the early seals of a writer. Each shard holds at most one
// reservation and they are served in order, so active shards get equal shares. A small
// burst lets a few idle shards seal together. The refill is lower by one burst per five
// seconds, so that the burst does not take the average above the limit.
func newSealBudget(perSecond int) *rate.Limiter {
	burst := max(1, perSecond/8)
	return rate.NewLimiter(rate.Limit(float64(perSecond)-float64(burst)/5), burst)
}

// wantSeal requests an early seal of segment id.
func (s *shardLog) wantSeal(id segment.ID) {
	s.sealMu.Lock()
	defer s.sealMu.Unlock()
	if s.sealWanted >= id {
		return
	}
	s.sealWanted = id
	select {
	case s.sealSoon <- struct{}{}:
	default: // the loop is about to look anyway
	}
}

// wantSealNow asks for the open segment to be sealed at once.
func (s *shardLog) wantSealNow() {
	select {
	case s.sealAtOnce <- struct{}{}:
	default:
	}
}

// sealLoop seals early for shared acknowledgements once three conditions hold: the shard
// has no slot queued, its last early seal is a shared window ago, and the writer's budget
// allows it. Until then rows accumulate in the open segment.
func (s *shardLog) sealLoop(ctx context.Context) {
	var notBefore time.Time
	reserved := false
	for {
		var due <-chan time.Time
		wanted, queueChanged := s.sealState()
		switch wait := time.Until(notBefore); {
		case !wanted || queueChanged != nil:
			// A reservation is not saved for later: that would allow unbounded bursts.
			reserved = reserved && wait > 0
			if reserved {
				due = time.After(wait)
			}
		case wait > 0:
			due = time.After(wait)
		case !reserved:
			now := time.Now()
			notBefore, reserved = now.Add(s.limits.seals.ReserveN(now, 1).DelayFrom(now)), true
			continue
		default:
			notBefore, reserved = time.Now().Add(s.cfg.SharedWindow), false
			if !s.seal(ctx) {
				notBefore = notBefore.Add(stallPause)
				due = time.After(time.Until(notBefore))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.sealAtOnce:
			s.seal(ctx)
		case <-s.sealSoon:
		case <-queueChanged:
		case <-due:
		}
		wakeup.Yield(ctx)
	}
}

// sealState reports whether a shared acknowledgement waits for the open segment. If it
// does and a slot is queued, queueChanged is closed when the queue may have changed.
func (s *shardLog) sealState() (wanted bool, queueChanged <-chan struct{}) {
	s.sealMu.Lock()
	id := s.sealWanted
	s.sealMu.Unlock()
	if st := s.wal.State(); !st.Open || st.Segment > id || s.wal.Err() != nil {
		return false, nil
	}
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sealed) > 0 {
		return true, p.changed
	}
	return true, nil
}

func (s *shardLog) seal(ctx context.Context) (ok bool) {
	_, err := s.wal.Seal(ctx)
	if err != nil && ctx.Err() == nil && !errors.Is(err, wal.ErrClosed) {
		s.note("seal a segment", err)
	}
	return err == nil
}
