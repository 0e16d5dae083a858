package users

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// editFunc applies a request, and returns an event for each change that it made. It runs again after a conflict.
type editFunc func(*acl.Edit) ([]broker.Outcome, error)

// change returns once an edit is in the catalog and the journal, and in effect in this process.
// An edit that changes nothing writes nothing, unless an earlier attempt has left its change in the catalog only.
func (s *Session) change(ctx context.Context, apply editFunc) error {
	if err := s.caller.CheckChange(); err != nil {
		return err
	}
	// The journal compares only versions. If a failover lost this commit, it would take another
	// writer's later change of the same records for it.
	session, err := s.caller.Catalog().Session(ctx)
	if err != nil {
		return err
	}
	var events []broker.Outcome
	committed := false
	recording := s.caller.Recording()
	err = journal.BatchUnderLock(catalog.Within(ctx, session), func(ctx context.Context) (err error) {
		if events, err = s.commit(ctx, apply); err != nil {
			return err
		}
		committed = true
		recording.Committed(ctx, outcomes(events, nil)...)
		// This revision builds on all earlier ones, so its entry includes those that may have none.
		return journal.Resume(ctx, s.caller.State(), statetable.IsKafkaAccess)
	})
	if err == nil && len(events) == 0 {
		// A catalog that has lost commits may only seem to have the requested state.
		err = witness.New(s.caller.State(), s.service.broker.Parts().Classes).Check(ctx)
	}
	if err == nil {
		_, err = s.service.load(ctx)
	}
	if err != nil && committed {
		err = fmt.Errorf("%w: %w", catalog.ErrAmbiguous, err)
	}
	recording.Finish(ctx, outcomes(events, err)...)
	return err
}

func (s *Session) commit(ctx context.Context, apply editFunc) ([]broker.Outcome, error) {
	if err := s.service.changing.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.service.changing.Release(1)
	var events []broker.Outcome
	err := statetable.Retry(ctx, func() (err error) {
		events, err = s.tryCommit(ctx, apply)
		return err
	})
	return events, err
}

func (s *Session) tryCommit(ctx context.Context, apply editFunc) ([]broker.Outcome, error) {
	stored, err := s.read(ctx, acl.Alter)
	if err != nil {
		return nil, err
	}
	edit := acl.Edit{Base: stored}
	events, err := apply(&edit)
	if err != nil || len(events) == 0 {
		return nil, err
	}
	changes, err := edit.Changes()
	if err != nil {
		return nil, err
	}
	_, err = s.caller.State().UpdateState(ctx, changes...)
	if chainread.IsAny(err, journal.ErrUnchecked, catalog.ErrConflict) { // nothing was stored
		return nil, err
	}
	return events, err
}
