package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
)

// lease is this process's view of its lease. It is on the careful side: counted
// from before the call that renewed it, and over as soon as the monotonic clock or
// the wall clock says so (a suspended machine stops the first, an operator turns
// back the second).
type lease struct {
	life time.Duration
	now  func() time.Time

	renewed atomic.Pointer[time.Time] // nil: never; every append looks at it twice
}

// extend only ever moves the end forward.
func (l *lease) extend(asked time.Time) {
	for {
		have := l.renewed.Load()
		if have != nil && !asked.After(*have) || l.renewed.CompareAndSwap(have, &asked) {
			return
		}
	}
}

func (l *lease) end() time.Time {
	if renewed := l.renewed.Load(); renewed != nil {
		return renewed.Add(l.life)
	}
	return time.Time{}.Add(l.life)
}

func (l *lease) good() bool { return l.goodAt(l.now()) }

func (l *lease) goodAt(now time.Time) bool {
	end := l.end()
	return now.Before(end) && now.Round(0).Before(end.Round(0))
}

const renewing = "renew the lease"

// renewLoop renews three times in a lease's life, so that two failures in a row
// cost nothing, and oftener once one failed.
func (s *shardLog) renewLoop(ctx context.Context) {
	every := s.cfg.LeaseTime / 3
	wait := every
	poll := wakeup.Poll{Pause: func(wakeup.Outcome) time.Duration { return wait }}
	poll.Run(ctx, func(ctx context.Context) error {
		asked, seen := s.now(), s.chainRow()
		row, err := s.catalog.RenewChain(ctx, s.chain, s.owner, s.term, s.cfg.LeaseTime)
		if err == nil {
			if !s.lease.good() {
				s.lapsed.Store(true)
				s.contact.lapse(s.now())
			}
			s.lease.extend(asked)
			s.chainMoved(row)
			err = s.replay(ctx, seen, row)
		} else if errors.Is(err, catalog.ErrFenced) {
			if why := s.lookAgain(ctx); errors.Is(why, ErrRolledBack) {
				err = why
			}
		}
		switch {
		case isFatal(err):
			s.stopAndTell(ctx, err)
			return wakeup.ErrStop
		case err == nil:
			s.mended(renewing) // a shard without rows absorbs nothing that would
			wait = every
			s.retryMark(ctx)
		case errors.Is(err, catalog.ErrFenced):
			s.stopAndTell(ctx, s.fenced(fmt.Sprintf("the lease could not be renewed: %v", err)))
			return wakeup.ErrStop
		default:
			if ctx.Err() == nil {
				s.note(renewing, err)
			}
			wait = max(every/10, time.Millisecond)
		}
		return err
	})
}

// pause waits; false if ctx ended first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		wakeup.Yield(ctx)
		return true
	case <-ctx.Done():
		return false
	}
}
