package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/state/assign"
	"github.com/strandline/strandline/localtier/internal/lease"
	"github.com/strandline/strandline/localtier/internal/timeout"
)

// trust says whether a writer may rely on its claims without asking the catalog.
type trust struct {
	heard   lease.Lease                   // from the last heartbeat that was followed by a check of the claims
	quick   atomic.Bool                   // only assign.QuickTrust of that lease counts
	renewed atomic.Pointer[chan struct{}] // closed by the next renewal; nil before the first
}

func (t *trust) good() bool {
	if t.quick.Load() {
		return t.heard.GoodAt(time.Now().Add(assign.Trust - assign.QuickTrust))
	}
	return t.heard.Good()
}

func (t *trust) renew(beatAt time.Time) {
	t.heard.Extend(beatAt)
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
		if !isOpen && s.stoppedBy() == nil {
			return false
		}
	}
	return true
}

// awaitTrust reports whether the claims can be trusted. A quick writer waits for its next heartbeat
// while assign.Trust lasts, so that a brief stall of the catalog fails no request and adds no queries.
func (a *assigner) awaitTrust(ctx context.Context) bool {
	for {
		renewed := a.trust.renewed.Load()
		if a.trust.good() {
			return true
		}
		if renewed == nil || !a.trust.heard.Good() || wakeup.Closed(a.stopped) {
			return false
		}
		select {
		case <-*renewed:
		case <-a.stopped:
		case <-time.After(time.Until(a.trust.heard.End())):
		case <-ctx.Done():
			return false
		}
		wakeup.Yield(ctx)
	}
}

// confirm returns s, or nil if it was taken over. The lease does not protect a shard without
// local rows, so after missed heartbeats only the catalog can tell.
func (a *assigner) confirm(ctx context.Context, s *shardLog) (_ *shardLog, err error) {
	if a == nil || s == nil {
		return s, nil
	}
	preemptible := s.stoppedBy() == nil && !s.auto.local.Load()
	if preemptible && !a.awaitTrust(ctx) {
		if _, err = s.auto.checkClaim(ctx); err == nil {
			err = timeout.Do(ctx, catalogTimeout, a.limits.heartbeats.CompareIfOverdue)
		}
	}
	if errors.Is(s.stoppedBy(), ErrFenced) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("confirm the owner of chain %s: %w", s.chain, err)
	}
	return s, nil
}

// outwaitIncumbent returns once the previous owner can no longer trust its claim. Until then it would
// serve reads that lack this writer's appends.
func (a *autoShard) outwaitIncumbent(ctx context.Context) error {
	if err := assign.Outwait(ctx, catalog.StateOf(a.Catalog), a.incumbent); err != nil {
		return err
	}
	a.incumbent = assign.Incumbent{}
	return nil
}
