package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// maxHandovers bounds a writer's concurrent handovers, so that each pause stays short.
const maxHandovers = 8

// jobKind is work on one shard that runs outside the loop, so that heartbeats continue.
type jobKind string

const (
	jobTake  jobKind = "take the shard"
	jobGive  jobKind = "hand the shard over"
	jobDrop  jobKind = "close the fenced shard"
	jobClaim jobKind = "update the shard's claim"
	jobRenew jobKind = renewing
	jobTidy  jobKind = "clean up the shard's old directory"
)

type jobKey struct {
	shard segment.Shard
	kind  jobKind
}

type jobResult struct {
	jobKey
	err error
}

type failure struct {
	err     error
	count   int
	retryAt time.Time
}

func (a *assigner) backingOff(key jobKey) bool { return time.Now().Before(a.failures[key].retryAt) }

// launch starts a job, unless the shard has one or this kind of job failed recently.
func (a *assigner) launch(key jobKey, job func(context.Context) error) (started bool) {
	if a.busy[key.shard] != "" || a.backingOff(key) {
		return false
	}
	a.busy[key.shard] = key.kind
	a.jobs.Go(func() { a.results <- jobResult{key, job(a.w.opts.task.Start(a.jobCtx, fmt.Sprint("job ", key.shard)))} })
	return true
}

func (a *assigner) running(kind jobKind) (n int) {
	for _, k := range a.busy {
		if k == kind {
			n++
		}
	}
	return n
}

// collect takes in the results of finished jobs.
func (a *assigner) collect() {
	for range len(a.results) {
		r := <-a.results
		delete(a.busy, r.shard)
		if r.kind == jobTidy || r.kind == jobTake {
			a.countedAt = time.Time{} // the job may have quarantined rows
		}
		if r.kind != jobTidy || r.err != nil {
			delete(a.tidied, r.shard)
		}
		// After these errors the next round plans again, without a backoff.
		planOutdated := errors.Is(r.err, errLostRace) || errors.Is(r.err, ErrChainClosed) || errors.Is(r.err, assign.ErrUnreachable)
		if r.err == nil || planOutdated {
			delete(a.failures, r.jobKey)
			continue
		}
		count := a.failures[r.jobKey].count + 1
		wait := wakeup.Backoff(min(count, 8), assign.Heartbeat, coolDown)
		a.failures[r.jobKey] = failure{err: r.err, count: count, retryAt: time.Now().Add(wait)}
		if r.kind == jobTake && !errors.Is(r.err, ErrHeld) {
			a.stableAt = time.Now().Add(coolDown)
		}
		a.w.opts.Logger.Warn("shard assignment failed; retrying", "shard", r.shard, "step", string(r.kind), "retry_in", wait, "error", r.err)
	}
	var unready error
	for key, f := range a.failures {
		if key.kind == jobTake && needsOperator(f.err) {
			unready = f.err
		}
	}
	a.unready.Store(&unready)
}

func needsOperator(err error) bool {
	return errors.Is(err, ErrRolledBack) || errors.Is(err, catalog.ErrRolledBack) || errors.Is(err, ErrLeftover) ||
		errors.Is(err, wal.ErrLocked) || errors.Is(err, wal.ErrNoIdentity) || segment.IsStructural(err)
}

// maintain closes the shards that were taken over, and keeps the claims of the others true.
func (a *assigner) maintain(v *assign.View) {
	for i := range v.Shards {
		stored := &v.Shards[i]
		n := stored.Row.Shard
		s := a.w.shard(n)
		if s != nil && stored.Supersedes(s.term) {
			_ = s.auto.superseded() // logged, and returned to the requests in flight
		}
		if s == nil || a.busy[n] != "" {
			continue
		}
		if !stored.Claim.Slack {
			s.auto.hasSlack.Store(false) // the catalog may have lost the update
		}
		idle, stopped := s.auto.localIdle(), s.StoppedBy()
		ownsTerm := stored.Row.Term == s.term && stored.Row.Owner == s.owner
		switch {
		case errors.Is(stopped, ErrFenced):
			a.launch(jobKey{n, jobDrop}, func(ctx context.Context) error { return a.drop(ctx, s) })
		case stopped != nil || !ownsTerm:
		// Only the running owner may change the claim or the lease.
		case s.auto.claimOutdated(stored, idle):
			a.launch(jobKey{n, jobClaim}, func(ctx context.Context) error { return s.auto.syncClaim(ctx, idle) })
		case !v.Now.Before(stored.Row.LeaseEnd):
			// The database clock jumped. Other writers do not forward to an expired lease.
			a.launch(jobKey{n, jobRenew}, func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, a.catalogLimit())
				defer cancel()
				_, err := s.catalog.RenewChain(ctx, s.chain, s.owner, s.term, s.cfg.LeaseTime)
				return err
			})
		}
	}
}

// claimOutdated reports whether the stored claim must be rewritten. A needless Local delays a failover,
// and a missing one would let another writer take the shard without its local rows.
func (a *autoShard) claimOutdated(stored *assign.Shard, idle bool) bool {
	if !stored.Current() {
		return true
	}
	if stored.Claim.Local {
		return idle
	}
	wantsSlack := a.trust.slack() > 0
	return a.local.Load() || stored.Claim.Slack != wantsSlack || a.hasSlack.Load() != wantsSlack
}

// startMoves carries out the plan.
func (a *assigner) startMoves(v *assign.View) {
	for _, stored := range a.plan.Take {
		if n := stored.Row.Shard; a.w.shard(n) == nil && !slices.Contains(a.self.Failed, n) {
			incumbent := a.planner.Incumbent(v, stored, a.id)
			a.launch(jobKey{n, jobTake}, func(ctx context.Context) error { return a.take(ctx, *stored, incumbent) })
		}
	}
	a.self.Offering = a.running(jobGive) > 0
	moving := a.self.Offering || a.running(jobTake) > 0
	if moving && !a.self.Draining && !a.self.Lagging {
		return // the loads are about to change
	}
	for _, move := range a.plan.Give {
		s, key := a.w.shard(move.Shard), jobKey{move.Shard, jobGive}
		if s == nil || s.Refusal() != nil || a.backingOff(key) {
			continue
		}
		a.self.Offering = true
		if move.To.Receiving && a.running(jobGive) < maxHandovers {
			a.launch(key, func(ctx context.Context) error { return a.give(ctx, s, move.To) })
		}
	}
}

// startTidying checks what is left here of shards whose new owner has fenced the chain.
func (a *assigner) startTidying(v *assign.View, dirs map[segment.Shard]segment.UUID) {
	for i := range v.Shards {
		row := &v.Shards[i].Row
		n := row.Shard
		own := a.w.shard(n) != nil || v.Shards[i].Member() == a.id
		fenced := row.LastTerm == row.Term
		if own || !fenced {
			continue
		}
		identity, onDisk := dirs[n]
		if take := (jobKey{n, jobTake}); identity != row.Owner && a.busy[n] == "" && !a.backingOff(take) {
			delete(a.failures, take) // no longer this writer's concern
		}
		if a.tidied[n] == row.Term {
			continue
		}
		if a.launch(jobKey{n, jobTidy}, func(ctx context.Context) error {
			s := newShard(a.w.opts, a.bucket, n, a.limits)
			if onDisk {
				if err := s.tidy(ctx); err != nil {
					return err
				}
			}
			return s.quarantine.judgeAside(ctx)
		}) {
			a.tidied[n] = row.Term
		}
	}
}
