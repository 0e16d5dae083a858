package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// errLostRace means that the shard changed after this writer decided to take it.
var errLostRace = errors.New("another writer claimed the shard first")

// claimedShard is what an autoShard needs from its shard.
type claimedShard interface {
	ChainRow() catalog.ChainRow
	fenced(reason string) *FencedError
	stop(err error)
	flush(ctx context.Context) error
	close(ctx context.Context) error
	StoppedBy() error
}

// autoShard owns the claim and the handover of an automatically assigned shard.
type autoShard struct {
	*shardenv.Env
	shard     claimedShard
	cfg       *Config
	localMark *marks.Local

	trust        *trust
	catalogLimit func() time.Duration
	checks       *wakeup.Fresh[struct{}]

	member    string
	basis     assign.Shard     // while taking: what the decision was based on, and the last claim written
	incumbent assign.Incumbent // while taking: who has yet to be waited for

	claiming chan struct{} // a lock around updates of the claim; capacity 1
	local    atomic.Bool   // the stored claim is known to have Local set
	hasSlack atomic.Bool   // the stored claim is known to have Slack set
	used     atomic.Bool   // a local acknowledgement was requested since the last round

	appends atomic.Int64                  // in flight
	paused  atomic.Pointer[chan struct{}] // set during a handover, closed at its end

	// The assigner's own: local rows end before localEnd, and the last came at lastLocal.
	localEnd  segment.Seq
	lastLocal time.Time
}

// claimTerm records the term that is about to be acquired. The compare-and-set fails if the
// old owner set Local since the decision, and it stops that owner from doing so afterwards.
// steal reports whether the term may be acquired in spite of the old owner's lease.
func (a *autoShard) claimTerm(ctx context.Context, row catalog.ChainRow) (steal bool, _ error) {
	basis := &a.basis
	now := assign.Shard{Row: row, Claim: basis.Claim}
	termChanged := row.Term != basis.Row.Term
	ownTerm := now.Current() && now.Claim.Member == a.member // acquired by an earlier attempt
	if termChanged && !ownTerm {
		return false, errLostRace
	}
	steal = now.Published()
	backlog := a.WAL().State().DurableNext > row.NextSeq
	// A backlog may hold local acknowledgements, unless the claim on this directory's own term rules them out.
	ownRowsSafe := steal && row.Owner == a.Owner()
	claim := assign.Claim{
		Version: basis.Claim.Version, Member: a.member, Owner: a.Owner(), Term: row.Term + 1,
		Preempts: steal, Local: backlog && !ownRowsSafe, Slack: a.trust.slack() > 0,
	}
	stored, err := a.Catalog.UpdateState(ctx, claim.Put(a.Chain))
	if errors.Is(err, catalog.ErrConflict) {
		return steal, errLostRace
	}
	if err != nil {
		return steal, fmt.Errorf("claim the shard: %w", err)
	}
	claim.Version = stored[0].Version
	*basis = assign.Shard{Row: row, Claim: claim}
	a.local.Store(claim.Local)
	a.hasSlack.Store(claim.Slack && !claim.Local)
	if !steal || row.Owner == a.Owner() {
		return steal, nil // the previous owner's lease has ended, or this writer has its directory
	}
	return steal, a.outwaitIncumbent(ctx)
}

// preempt reports whether the term after row's may be acquired in spite of the lease. As in
// claimTerm, the compare-and-set decides a race with the owner's first local acknowledgement.
func (s *shardLog) preempt(ctx context.Context, row catalog.ChainRow) (bool, error) {
	record, err := s.catalog.GetState(ctx, assign.ClaimKey(s.chain))
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return false, fmt.Errorf("read the shard's claim: %w", err)
	}
	if stored := (assign.Shard{Row: row, Claim: assign.ClaimOf(record)}); !stored.Published() {
		return false, nil
	}
	claim := assign.Claim{Version: record.Version, Owner: s.owner, Term: row.Term + 1, Preempts: true}
	_, err = s.catalog.UpdateState(ctx, claim.Put(s.chain))
	if errors.Is(err, catalog.ErrConflict) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("claim the shard: %w", err)
	}
	return true, nil
}

// checkClaim returns the claim's version. It stops the shard if a later term has taken over.
func (a *autoShard) checkClaim(ctx context.Context) (version int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, a.catalogLimit())
	defer cancel()
	record, err := a.Catalog.GetState(ctx, assign.ClaimKey(a.Chain))
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return 0, err
	}
	row, err := a.Catalog.Chain(ctx, a.Chain)
	if err != nil {
		return 0, err
	}
	if stored := (assign.Shard{Row: row, Claim: assign.ClaimOf(record)}); stored.Supersedes(a.Term()) {
		return 0, a.superseded()
	}
	return record.Version, nil
}

// putClaim replaces the claim of this term.
func (a *autoShard) putClaim(ctx context.Context, claim assign.Claim) (err error) {
	if claim.Version, err = a.checkClaim(ctx); err != nil {
		return err
	}
	return a.swapClaim(ctx, claim)
}

// swapClaim is putClaim for a claim with the version that checkClaim has returned.
func (a *autoShard) swapClaim(ctx context.Context, claim assign.Claim) error {
	claim.Owner, claim.Term = a.Owner(), a.Term()
	claim.Slack = a.trust.slack() > 0 && !claim.Local && !claim.Released
	a.hasSlack.Store(false) // an update that fails may still take effect
	_, err := a.Catalog.UpdateState(ctx, claim.Put(a.Chain))
	a.hasSlack.Store(claim.Slack && err == nil)
	return err
}

func (a *autoShard) superseded() error {
	err := a.shard.fenced("another writer took the shard over")
	a.shard.stop(err)
	return err
}

// withClaim runs f with the claim locked and a time limit.
func (a *autoShard) withClaim(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.catalogLimit())
	defer cancel()
	select {
	case a.claiming <- struct{}{}:
		defer func() { <-a.claiming }()
		wakeup.Yield(ctx)
		return f(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// allowLocal returns nil once the catalog shows that the shard may hold local rows.
func (a *autoShard) allowLocal(ctx context.Context) error {
	if !a.used.Load() {
		a.used.Store(true)
	}
	if a.local.Load() {
		return a.localMark.Mark(ctx)
	}
	err := a.withClaim(ctx, func(ctx context.Context) error {
		if a.local.Load() {
			return nil
		}
		err := a.putClaim(ctx, assign.Claim{Member: a.member, Local: true})
		a.local.Store(err == nil)
		return err
	})
	if err != nil {
		return err
	}
	return a.localMark.Mark(ctx)
}

// localIdle reports whether all local rows are published and none came for a whole lease.
// Clearing Local any sooner would make more local appends depend on the catalog. A writer without
// an address does not wait, because other processes cannot read the shard while Local is set.
func (a *autoShard) localIdle() bool {
	if a.used.Swap(false) {
		a.lastLocal, a.localEnd = time.Now(), a.WAL().State().DurableNext
	}
	quiet := a.Address == "" || time.Since(a.lastLocal) >= a.cfg.LeaseTime
	return quiet && a.shard.ChainRow().NextSeq >= a.localEnd
}

// syncClaim rewrites the claim, and clears Local if the shard is still idle.
func (a *autoShard) syncClaim(ctx context.Context, idle bool) error {
	return a.withClaim(ctx, func(ctx context.Context) error {
		if idle {
			// allowLocal sets used and then reads local, so one of the two sees the other.
			a.local.Store(false)
			idle = !a.used.Load()
		}
		if err := a.putClaim(ctx, assign.Claim{Member: a.member, Local: !idle}); err != nil || !idle {
			return err
		}
		return a.localMark.Unmark(ctx)
	})
}

// clearLocalIfPublished lets other processes read the shard of a writer without an address as soon as
// it has been flushed. It accepts the nil autoShard of a static writer.
func (a *autoShard) clearLocalIfPublished(ctx context.Context) error {
	if a == nil || a.Address != "" || !a.local.Load() {
		return nil
	}
	return a.withClaim(ctx, func(ctx context.Context) error {
		if running := a.shard.StoppedBy() == nil; !running { // its claim may have been released
			return nil
		}
		// From here on endAppend waits for this lock, so every acknowledged row is already durable.
		wasLocal := a.local.Swap(false)
		if a.shard.ChainRow().NextSeq < a.WAL().State().DurableNext {
			a.local.Store(wasLocal)
			return nil
		}
		if err := a.putClaim(ctx, assign.Claim{Member: a.member}); err != nil {
			return fmt.Errorf("record that chain %s has no local rows: %w", a.Chain, err)
		}
		return a.localMark.Unmark(ctx)
	})
}

// beginAppend finds the stream's shard. Unless it fails, endAppend must follow.
func (w *Writer) beginAppend(ctx context.Context, stream string, ack Ack) (*shardLog, error) {
	if err := segment.CheckStream(stream); err != nil {
		return nil, err
	}
	for shard := segment.ShardOf(stream, w.opts.Topology.Shards); ; {
		s, err := w.awaitShardToAppend(ctx, shard, ack)
		if err != nil {
			return nil, err
		}
		if s == nil {
			return nil, w.notOwner(ctx, stream, shard)
		}
		if s.auto == nil { // a static writer has no claim and no handovers
			if ack == AckLocal {
				return s, s.localMark.Mark(ctx)
			}
			return s, nil
		}
		// The append is counted first, so that either a handover waits for it or it sees the pause.
		s.auto.appends.Add(1)
		if s.auto.paused.Load() != nil {
			s.auto.appends.Add(-1)
			continue
		}
		if ack == AckLocal && s.progress.refusal() == nil {
			err = s.auto.allowLocal(ctx)
		}
		if err == nil {
			return s, nil
		}
		s.auto.appends.Add(-1)
		if errors.Is(err, ErrFenced) {
			return nil, w.notOwner(ctx, stream, s.chain.Shard)
		}
		return nil, fmt.Errorf("%w: chain %s cannot record its first local acknowledgement, so nothing was written; retry: %s", catalog.ErrUnavailable, s.chain, err.Error())
	}
}

// endAppend checks the claim again, because a stalled append may have outlasted Local.
// It accepts the nil autoShard of a static writer.
func (a *autoShard) endAppend(ctx context.Context, ack Ack, err error) error {
	if a == nil {
		return err
	}
	defer a.appends.Add(-1)
	if err != nil {
		return err
	}
	if ack == AckLocal {
		return a.allowLocal(ctx)
	}
	return nil
}
