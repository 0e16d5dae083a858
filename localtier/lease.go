package localtier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
)

const renewing = "renew the lease"

// renewLoop renews three times in a lease's life, so that two failures in a row
// cost nothing, and oftener once one failed.
func (s *shardLog) renewLoop(ctx context.Context) {
	every := s.cfg.LeaseTime / 3
	wait := every
	poll := wakeup.Poll{Pause: func(wakeup.Outcome) time.Duration { return wait }}
	poll.Run(ctx, func(ctx context.Context) error {
		asked, seen := s.now(), s.ChainRow()
		var row catalog.ChainRow
		err := s.limits.contact.write(func() (err error) {
			row, err = s.catalog.RenewChain(ctx, s.chain, s.owner, s.term, s.cfg.LeaseTime)
			return err
		})
		if err == nil {
			if !s.lease.Good() {
				s.rollback.noteLapse()
			}
			s.lease.Extend(asked)
			s.chainMoved(row)
			err = s.replay(ctx, seen, row)
		} else if errors.Is(err, catalog.ErrFenced) {
			if why := s.lookAgain(ctx); errors.Is(why, ErrRolledBack) {
				err = why
			}
		}
		switch {
		case isFatal(err):
			s.StopAndRecord(ctx, err)
			return wakeup.ErrStop
		case err == nil:
			s.mended(renewing) // a shard without rows absorbs nothing that would
			wait = every
			s.localMark.Retry(ctx)
		case errors.Is(err, catalog.ErrFenced):
			s.StopAndRecord(ctx, s.fenced(fmt.Sprintf("the lease could not be renewed: %v", err)))
			return wakeup.ErrStop
		default:
			if ctx.Err() == nil {
				s.NoteFailure(renewing, err)
			}
			wait = max(every/10, time.Millisecond)
		}
		return err
	})
}

// pause waits; false if ctx ended first.
func pause(ctx context.Context, d time.Duration) bool {
	if wakeup.Wait(ctx, d) != nil {
		return false
	}
	wakeup.Yield(ctx)
	return true
}
