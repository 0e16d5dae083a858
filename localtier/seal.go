package localtier

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// The log seals by size and age. Two more reasons are known here only: a shared
// acknowledgement that waits, and a segment with very many streams.

// wantSeal requests an early seal of segment id.
func (s *shardLog) wantSeal(id segment.ID) {
	s.sealMu.Lock()
	defer s.sealMu.Unlock()
	// With a short window, the first request may have found the segment empty; see batchQueued.
	if s.sealWanted > id || s.sealWanted == id && s.cfg.SharedWindow > shortWindow {
		return
	}
	s.sealWanted = id
	s.wakeSealLoop()
}

func (s *shardLog) wakeSealLoop() {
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
	var last, notBefore time.Time
	reserved, streak := false, 0
	for {
		var due <-chan time.Time
		wanted, queueChanged := s.sealState()
		now := time.Now()
		wait := notBefore.Sub(now)
		bursts := s.bursts.wait(now)
		if !reserved {
			wait = max(wait, s.untilSeal(now, last, bursts))
		}
		switch {
		case !wanted || queueChanged != nil:
			// A reservation is not saved for later: that would allow unbounded bursts.
			reserved = reserved && wait > 0
			if reserved {
				due = time.After(wait)
			}
		case wait > 0:
			due = time.After(wait)
		case !reserved:
			notBefore, reserved = now.Add(s.limits.seals.ReserveN(now, 1).DelayFrom(now)), true
			continue
		default:
			frequent := s.window() <= shortWindow && now.Sub(last) < DefaultSharedWindow/2
			last, reserved = now, false
			s.bursts.sealed(now)
			if !s.seal(ctx) {
				notBefore = now.Add(s.window() + stallPause)
				due = time.After(time.Until(notBefore))
			}
			if streak++; !frequent {
				streak = 0
			} else if streak > busySeals {
				s.openAhead(ctx)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.sealAtOnce:
			s.seal(ctx)
		case <-s.sealSoon:
		case <-queueChanged:
		case <-bursts.ended:
		case <-due:
		}
		wakeup.Yield(ctx)
	}
}

// busySeals in quick succession make it likely that another follows.
const busySeals = 4

// openAhead creates the next segment during an upload, so that the next append need not wait for
// that. Such a segment repeats the whole producer table, so that must be small.
func (s *shardLog) openAhead(ctx context.Context) {
	const fewProducers = 100
	if st := s.wal.State(); !st.Open && st.Start.ProducersFrom == 0 && len(st.Start.Producers) <= fewProducers {
		if _, err := s.roll(ctx, st.Segment); err != nil && ctx.Err() == nil {
			s.note("create a segment", err)
		}
	}
}

// untilSeal is the wait before the shard may reserve an early seal.
func (s *shardLog) untilSeal(now, last time.Time, bursts burstWait) time.Duration {
	wait := s.window() - now.Sub(last)
	// A blocked producer sends a fixed amount per upload, so its buffered records would expire.
	if !bursts.blocked {
		wait = max(s.window(), s.refs.Interval(now)) - now.Sub(last)
	}
	if bursts.blocked && s.cfg.pacing == paceBucket {
		wait = min(wait, untilSpare(s.limits.seals, now))
	}
	return max(wait, bursts.left)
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
