package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
)

// trust says whether a writer may rely on its claims without asking the catalog.
type trust struct {
	heard   leasePeriod                   // from the last heartbeat that was followed by a check of the claims
	outage  atomic.Bool                   // a check of a claim has found the catalog unavailable since the last renewal
	quick   atomic.Bool                   // only assign.QuickTrust of that lease counts
	renewed atomic.Pointer[chan struct{}] // closed by the next renewal; nil before the first

	// Both are durations. Slack counts once a heartbeat with it was confirmed, and until less is announced.
	announced, confirmed atomic.Int64
}

func (t *trust) good() bool { return t.goodAt(time.Now()) }

func (t *trust) goodAt(at time.Time) bool {
	if t.quick.Load() {
		at = at.Add(assign.Trust - assign.QuickTrust)
	}
	return t.heard.GoodAt(at)
}

// covers reports whether a shard needs no check of its claim.
func (t *trust) covers(s *autoShard) bool {
	if s.hasSlack.Load() {
		return t.goodAt(time.Now().Add(-time.Duration(t.confirmed.Load())))
	}
	return t.good()
}

func (t *trust) slack() time.Duration { return time.Duration(t.announced.Load()) }

// announce precedes the first heartbeat with that slack. Only the loop calls it and renew.
func (t *trust) announce(slack time.Duration) {
	t.confirmed.Store(min(t.confirmed.Load(), int64(slack)))
	t.announced.Store(int64(slack))
}

func (t *trust) renew(beatAt time.Time) {
	t.heard.Extend(beatAt)
	t.outage.Store(false)
	t.confirmed.Store(t.announced.Load())
	next := make(chan struct{})
	if last := t.renewed.Swap(&next); last != nil {
		close(*last)
	}
}

// showsAllHeld reports whether a view confirms the claims of all running shards. It omits the chains
// that a reshard has closed.
func (a *assigner) showsAllHeld(v *assign.View) bool {
	if len(v.Shards) == int(a.w.opts.Topology.Shards) {
		return true
	}
	for _, s := range a.w.held() {
		isOpen := slices.ContainsFunc(v.Shards, func(x assign.Shard) bool { return x.Row.Chain == s.chain })
		if !isOpen && s.StoppedBy() == nil {
			return false
		}
	}
	return true
}

// awaitTrust reports whether a shard's claim can be trusted. A quick writer waits for its next heartbeat
// while assign.Trust lasts, so that a brief stall of the catalog fails no request and adds no queries.
// Renewals do not prolong the wait, because after a slow round each may already have expired.
func (a *assigner) awaitTrust(ctx context.Context, s *autoShard) bool {
	arrived, deadline := time.Now(), a.trust.heard.End()
	for {
		renewed := a.trust.renewed.Load()
		checkedSinceArrival := a.trust.heard.End().After(arrived.Add(assign.Trust))
		if checkedSinceArrival || a.trust.covers(s) {
			return true
		}
		mayWait := a.trust.heard.Good() && time.Now().Before(deadline)
		if renewed == nil || !mayWait || wakeup.Closed(a.stopped) {
			return false
		}
		select {
		case <-*renewed:
		case <-a.stopped:
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
			return false
		}
		wakeup.Yield(ctx)
	}
}

// recheckClaim returns nil once a check that began after the call has succeeded. Concurrent requests share it.
func (a *assigner) recheckClaim(ctx context.Context, s *autoShard) error {
	ctx, cancel := context.WithTimeout(ctx, a.catalogLimit())
	defer cancel()
	_, err := s.checks.Do(ctx, func() (none struct{}, _ error) {
		if _, err := s.checkClaim(ctx); err != nil {
			return none, err
		}
		return none, a.limits.heartbeats.CompareIfOverdue(ctx)
	})
	if errors.Is(err, wakeup.ErrNoTurn) {
		return fmt.Errorf("%w: the catalog is slow or unreachable: %w", catalog.ErrUnavailable, err)
	}
	return err
}

// confirm returns s, or nil if it was taken over. The lease does not protect a shard without
// local rows, so after missed heartbeats only the catalog can tell.
func (a *assigner) confirm(ctx context.Context, s *shardLog) (_ *shardLog, err error) {
	if a == nil || s == nil {
		return s, nil
	}
	preemptible := s.StoppedBy() == nil && !s.auto.local.Load()
	if preemptible && !a.trust.covers(s.auto) && !a.awaitTrust(ctx, s.auto) {
		err = a.recheckClaim(ctx, s.auto)
	}
	if errors.Is(s.StoppedBy(), ErrFenced) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("confirm the owner of chain %s: %w", s.chain, err)
	}
	return s, nil
}

// claimPatience is how long an append waits for a check of its shard's claim, once per outage.
const claimPatience = 500 * time.Millisecond

// confirmUnlessOutage is confirm, but assumes that the claim is valid while the catalog is unavailable. The check
// is not needed for safety. It lets a writer that was frozen forward an append, instead of failing it with an unknown outcome.
func (a *assigner) confirmUnlessOutage(ctx context.Context, s *shardLog) (*shardLog, error) {
	if a == nil {
		return s, nil
	}
	worthChecking := !a.trust.covers(s.auto) && !a.trust.outage.Load() && !s.storer.stuck() && !s.mirror.Overdue()
	if worthChecking {
		brief, cancel := context.WithTimeout(ctx, a.delays().ForCatalog(claimPatience)+a.trust.slack())
		defer cancel()
		confirmed, err := a.confirm(brief, s)
		unavailable := err != nil && ctx.Err() == nil && (brief.Err() != nil || catalogFailed(err))
		if !unavailable {
			return confirmed, err
		}
		a.trust.outage.Store(true)
	}
	if errors.Is(s.StoppedBy(), ErrFenced) {
		return nil, nil
	}
	return s, nil
}

// outwaitIncumbent returns once the previous owner can no longer trust its claim. Until then it would
// serve reads that lack this writer's appends.
func (a *autoShard) outwaitIncumbent(ctx context.Context) error {
	if err := assign.Outwait(ctx, a.Catalog, a.incumbent); err != nil {
		return err
	}
	a.incumbent = assign.Incumbent{}
	return nil
}
