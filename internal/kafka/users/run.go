package users

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// A change must take effect within 5 s. These leave two of them for reading the bucket.
const (
	// maxSilence is how long a writer goes without a successful poll before it consults the journal.
	maxSilence = 2 * time.Second
	watchEvery = time.Second
)

var errMissedChange = errors.New("another writer has changed them; check this writer's connection to the catalog")

// Observe takes the result of a poll of PolledKeys, which is due every second. It does not block.
func (s *Service) Observe(found map[string]catalog.StateRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, lastEntry := &s.loaded, found[journal.NumberKey].Version
	unchanged := l.stored != nil && l.stored.IsAt(found[acl.IndexKey])
	lostCommits := lastEntry < l.lastEntry || s.broker.Stale() != nil
	if !unchanged || lostCommits {
		s.requestLoad()
		return
	}
	l.confirmed, l.lastEntry = time.Now(), lastEntry
}

func (s *Service) requestLoad() {
	select {
	case s.outdated <- struct{}{}:
	default:
	}
}

// Run keeps the broker's directory current until ctx ends. After the first load, it makes no
// request while Observe reports that nothing has changed.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.watchJournal(ctx) })
	for failing := false; ctx.Err() == nil; {
		_, err := s.load(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			s.broker.Options().Logger.WarnContext(ctx, "a background task failed; retrying", "task", "update users and ACLs", "err", err)
		}
		failing = err != nil
		select {
		case <-s.outdated:
			wakeup.Yield(ctx)
		case <-ctx.Done():
		}
	}
}

// watchJournal distinguishes an outage of the catalog, in which nothing can change, from a writer
// that alone is cut off. It has its own goroutine, because such a writer's queries can hang.
func (s *Service) watchJournal(ctx context.Context) {
	var tail *journal.Tail
	var since time.Time
	wakeup.Poll{Every: watchEvery}.Repeat(ctx, func() {
		last := s.last()
		if time.Since(last.confirmed) < maxSilence {
			return
		}
		s.requestLoad()
		if last.stored == nil {
			return
		}
		if !since.Equal(last.confirmed) {
			tail, since = journal.NewTail(s.broker.Parts().Classes, last.generation, last.lastEntry), last.confirmed
		}
		s.checkJournal(ctx, tail, last.stored)
	})
}

func (s *Service) checkJournal(ctx context.Context, tail *journal.Tail, enforced *acl.Stored) {
	ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBucket(loadTime))
	defer cancel()
	// Without the bucket either, there is no sign of a change, and the rules stay. Run logs the outage.
	_ = tail.Read(ctx, func(r journal.State) {
		if string(r.Key) == acl.IndexKey && !enforced.Includes(r.Value) {
			s.withdraw(enforced, errMissedChange)
		}
	})
}
