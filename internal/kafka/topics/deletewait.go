package topics

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
)

const (
	// deletePoll is how often a request checks whether others have finished its deletions.
	deletePoll = 50 * time.Millisecond
	// deleteRetry is the pause after an attempt has failed.
	deleteRetry = 200 * time.Millisecond
)

// awaitDeletions does this process's part for marked topics, and waits for the other owners.
func (s *Session) awaitDeletions(ctx context.Context, left []*requestedDeletion) {
	if len(left) == 0 {
		return
	}
	stop := s.broker.NotifyTopicsChanged(ctx)
	defer stop()
	for began := time.Now(); ; {
		deletions := make([]topicDeletion, len(left))
		for i, d := range left {
			deletions[i] = d.topicDeletion
		}
		results := s.For(s.caller.Renew()).advanceAll(ctx, deletions) // the epoch may change meanwhile
		left = slices.DeleteFunc(left, func(d *requestedDeletion) bool {
			*d.result = results[d.id]
			return *d.result == nil
		})
		patience := s.broker.HoldLimit() - time.Since(began)
		if len(left) == 0 || patience <= 0 || s.awaitNextAttempt(ctx, left, patience) != nil {
			break
		}
	}
	for _, d := range left {
		*d.result = fmt.Errorf("%w: %q; its writers finish that by themselves, and its name stays taken until then; last obstacle: %v", ErrTopicDeleting, d.name, *d.result) //nolint:errorlint // only the first kind applies
	}
}

// awaitNextAttempt only watches while the rest is up to other owners. An attempt would repeat their
// last steps, and its journal entries would delay theirs.
func (s *Service) awaitNextAttempt(ctx context.Context, left []*requestedDeletion, patience time.Duration) error {
	failed := slices.ContainsFunc(left, func(d *requestedDeletion) bool { return !chainread.Moved(*d.result) })
	if failed {
		return wakeup.Sleep(ctx, deleteRetry)
	}
	watched := left[:min(len(left), topicsPerRound)]
	for began := time.Now(); time.Since(began) < min(patience, 2*topicsPoll); {
		if err := wakeup.Sleep(ctx, max(deletePoll, s.broker.Options().MinPoll)); err != nil {
			return err
		}
		if !s.anyStillMarked(ctx, watched) {
			break
		}
	}
	return nil
}

// anyStillMarked is also false if the query fails. The next attempt reports that.
func (s *Service) anyStillMarked(ctx context.Context, all []*requestedDeletion) bool {
	defined, err := s.DefinitionsOf(ctx, namesOf(all))
	return err == nil && slices.ContainsFunc(all, func(d *requestedDeletion) bool { return d.check(defined[d.name]) == nil })
}

// takeTurn keeps a request and the background task from doing the same work twice.
func (s *Service) takeTurn(ctx context.Context, id string) (release func(), _ error) {
	for ctx.Err() == nil {
		s.mu.Lock()
		busy := s.deleting[id]
		s.deleting[id] = true
		s.mu.Unlock()
		if !busy {
			return func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				delete(s.deleting, id)
			}, nil
		}
		_ = wakeup.Sleep(ctx, deletePoll) // the loop checks ctx
	}
	return nil, context.Cause(ctx)
}

func (s *Service) turnIsTaken(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deleting[id]
}
