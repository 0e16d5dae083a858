package users

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// loadTime limits how long a load that hangs can delay the next one.
const loadTime = 10 * time.Second

// loaded is what a process knows about the catalog.
type loaded struct {
	stored     *acl.Stored // nil if unknown
	generation uint32
	confirmed  time.Time // when the catalog last had this revision
	lastEntry  int64     // the journal's number at that time
}

// follows reports whether l shows no sign that the catalog has lost commits since an earlier load.
func (l loaded) follows(earlier loaded) bool {
	if earlier.stored == nil || l.lastEntry < earlier.lastEntry {
		return false
	}
	return l.stored == earlier.stored || l.stored.Revision() > earlier.stored.Revision()
}

// PolledKeys returns the state records that Observe needs.
func PolledKeys() []string { return []string{journal.NumberKey, acl.IndexKey} }

func (s *Service) last() loaded {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loaded
}

// load puts the catalog's users and ACLs into effect. It makes one query, unless they have changed.
func (s *Service) load(ctx context.Context) (*acl.Stored, error) {
	if err := s.loading.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.loading.Release(1)
	ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBoth(loadTime))
	defer cancel()
	last := s.last()
	next, err := s.readCatalog(ctx, last)
	if witness.IsStale(err) || errors.Is(err, catalog.ErrCorrupt) {
		s.withdraw(last.stored, err)
	}
	if err != nil {
		return nil, fmt.Errorf("load users and ACLs: %w", err)
	}
	s.publish(next)
	return next.stored, nil
}

func (s *Service) readCatalog(ctx context.Context, last loaded) (loaded, error) {
	if err := s.broker.Stale(); err != nil {
		return loaded{}, err
	}
	state := s.broker.State()
	found, err := statetable.GetStates(ctx, state, PolledKeys())
	if err != nil {
		return loaded{}, err
	}
	next := loaded{generation: last.generation, confirmed: time.Now(), lastEntry: found[journal.NumberKey].Version}
	if next.stored, err = acl.Load(ctx, state, found[acl.IndexKey], last.stored); err != nil {
		return loaded{}, err
	}
	if next.follows(last) {
		return next, nil // without the bucket, whose outage must not delay a revocation
	}
	if next.generation, err = catalog.Generation(ctx, state); err != nil {
		return loaded{}, err
	}
	return next, s.broker.CheckCatalog(ctx)
}

func (s *Service) publish(next loaded) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := next.stored != s.loaded.stored
	s.loaded = next
	if !changed {
		return
	}
	if next.stored.Suspended() {
		s.broker.Directory().Set(nil)
		s.broker.Options().Logger.Warn("only tokens are admitted, because a rebuild may have restored revoked rights; check the users and ACLs, then run strandline retention confirm")
		return
	}
	s.broker.Directory().Set(&next.stored.Snapshot)
}

// withdraw stops enforcing a revision, unless another has replaced it meanwhile.
func (s *Service) withdraw(outdated *acl.Stored, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if outdated == nil || s.loaded.stored != outdated {
		return
	}
	s.loaded = loaded{}
	s.broker.Directory().Set(nil)
	s.broker.Options().Logger.Warn("only tokens are admitted until this writer can load the current users and ACLs", "err", cause)
}
