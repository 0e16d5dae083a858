package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// TakeChain replaces the owner of a term, in spite of its lease, with one that accepts no rows. It
// needs no directory. As in any takeover, the old owner's uploaded and mirrored rows are published,
// and the fence leaves its other rows to its quarantine.
//
// The new term is recorded as clean, because the catalog now has every row of the chain. Other
// writers wait until release is called. The lease is short and is renewed until then, so they also
// take the chain soon after this process crashes or stalls, or ctx ends.
//
// The error is ErrHeld or ErrChainClosed if another process has ended the term first.
func TakeChain(ctx context.Context, o Options, shard segment.Shard, term segment.Term) (release func(), _ error) {
	o.Dir, o.Steal = "", true
	s, err := newShardWithoutDir(ctx, o, shard)
	if err != nil {
		return nil, err
	}
	t := chainTaker{shard: s}
	s.owner = assign.AsTaker(s.owner)
	row, incumbent, err := t.displaceOwner(ctx, term)
	if err != nil {
		return nil, fmt.Errorf("take over shard %d: %w", shard, err)
	}
	stopRenewing := t.keepLease(ctx)
	if err := assign.Outwait(ctx, s.catalog, incumbent); err != nil {
		stopRenewing() // without a release, because the rest of the lease makes the next owner wait instead
		return nil, fmt.Errorf("take over shard %d: %w", shard, err)
	}
	if err := t.fenceWithoutRows(ctx, row); err != nil {
		stopRenewing()
		t.releaseTaken(ctx, t.releaseLease)
		return nil, fmt.Errorf("take over shard %d: %w", shard, err)
	}
	return func() {
		stopRenewing()
		t.releaseTaken(ctx, t.releaseLeaseAndClaim)
	}, nil
}

// chainTaker has the steps of one TakeChain. Its shard has no directory, and never serves.
type chainTaker struct{ shard *shardLog }

// displaceOwner acquires the next term, and returns the automatic owner that may still be serving
// reads. No claim describes the new term, so automatic writers respect its lease.
func (t chainTaker) displaceOwner(ctx context.Context, term segment.Term) (row catalog.ChainRow, incumbent assign.Incumbent, _ error) {
	if err := t.shard.witness.Check(ctx); err != nil {
		return row, incumbent, err
	}
	incumbent, slack, err := t.findIncumbent(ctx)
	if err != nil {
		return row, incumbent, err
	}
	t.shard.cfg.LeaseTime = assign.TakerLease + slack
	row, err = t.acquireAfter(ctx, term)
	return row, incumbent, err
}

// keepLease renews the lease until ctx ends or stop is called. A failure needs no handling, because
// the term, not the lease, keeps the taker from overwriting the work of a successor.
func (t chainTaker) keepLease(ctx context.Context) (stop func()) {
	renewals, cancel := context.WithCancel(wakeup.Of(ctx).Start(ctx, "renew"))
	var running sync.WaitGroup
	running.Go(func() {
		wakeup.Poll{Every: assign.TakerLease / 3}.Run(renewals, func(ctx context.Context) error {
			_, err := t.shard.catalog.RenewChain(ctx, t.shard.chain, t.shard.owner, t.shard.term, t.shard.cfg.LeaseTime)
			if errors.Is(err, catalog.ErrFenced) {
				return wakeup.ErrStop
			}
			return err
		})
	})
	return func() {
		cancel()
		running.Wait()
		wakeup.Yield(ctx)
	}
}

// findIncumbent returns the automatic writer that may be serving the chain, and the largest slack of any.
func (t chainTaker) findIncumbent(ctx context.Context) (_ assign.Incumbent, slack time.Duration, _ error) {
	view, err := assign.Read(ctx, t.shard.catalog, t.shard.chain.Epoch)
	if err != nil {
		return assign.Incumbent{}, 0, err
	}
	i := slices.IndexFunc(view.Shards, func(x assign.Shard) bool { return x.Row.Chain == t.shard.chain })
	if i < 0 {
		return assign.Incumbent{}, 0, ErrChainClosed
	}
	for _, m := range view.Members {
		slack = max(slack, m.Slack)
	}
	var planner assign.Planner
	planner.Observe(view, time.Now())
	return planner.Incumbent(view, &view.Shards[i], ""), slack, nil
}

// acquireAfter acquires a term only from the given one, so that it never displaces a successor.
func (t chainTaker) acquireAfter(ctx context.Context, term segment.Term) (row catalog.ChainRow, err error) {
	for range takeAttempts {
		if row, err = t.shard.look(ctx); err != nil {
			return row, err
		}
		if row.Closed {
			return row, ErrChainClosed
		}
		acquiredEarlier := row.Owner == t.shard.owner // by an attempt whose response was lost
		if row.Term != term && !acquiredEarlier {
			return row, fmt.Errorf("%w: term %d has replaced term %d", ErrHeld, row.Term, term)
		}
		if row, err = t.shard.acquireTerm(ctx, row, false); !movedOn(err) {
			break
		}
	}
	return row, err
}

// fenceWithoutRows is the rest of acquire and take, for a term that ends with its fence.
func (t chainTaker) fenceWithoutRows(ctx context.Context, row catalog.ChainRow) error {
	row, err := t.shard.takeOver(ctx, row, false)
	if err != nil {
		return err
	}
	if _, err := t.shard.mirrorMark.RetireEarlier(ctx, false); err != nil {
		return err
	}
	if err := t.shard.rollback.confirm(ctx, t.shard.rollback.withOwnTerm(row)); err != nil {
		return err
	}
	if err := t.shard.localMark.ReportStranded(ctx); err != nil {
		return err
	}
	// The old owner may have failed to mark its local rows. Deletes must be recorded for those too.
	if _, err := t.shard.catalog.UpdateState(ctx, stranded.NoteHeld()); err != nil {
		return fmt.Errorf("record that the previous owner may have unpublished rows: %w", err)
	}
	return stranded.RecordCleanTerm(ctx, t.shard.catalog, t.shard.chain, t.shard.term)
}

// releaseTaken runs a release even if ctx has ended. A failure only delays the next owner.
func (t chainTaker) releaseTaken(ctx context.Context, release func(context.Context) error) {
	err := latency.Within(context.WithoutCancel(ctx), t.shard.limits.latency.delays().ForCatalog(catalogTimeout), release)
	if err != nil && !errors.Is(err, catalog.ErrFenced) {
		t.shard.log.Warn("cannot release the shard; another writer can take it when the lease ends", "chain", t.shard.chain.String(), "error", err)
	}
}

func (t chainTaker) releaseLease(ctx context.Context) error {
	return t.shard.catalog.ReleaseChain(ctx, t.shard.chain, t.shard.owner, t.shard.term)
}

// releaseLeaseAndClaim also tells automatic writers that they can take the shard at once.
func (t chainTaker) releaseLeaseAndClaim(ctx context.Context) error {
	if err := t.releaseLease(ctx); err != nil {
		return err
	}
	record, err := t.shard.catalog.GetState(ctx, assign.ClaimKey(t.shard.chain))
	if errors.Is(err, catalog.ErrNotFound) {
		return nil // static writers have no claims
	}
	if err != nil {
		return err
	}
	if successor := assign.ClaimOf(record).Term > t.shard.term; successor {
		return nil
	}
	claim := assign.Claim{Version: record.Version, Owner: t.shard.owner, Term: t.shard.term, Released: true}
	if _, err := t.shard.catalog.UpdateState(ctx, claim.Put(t.shard.chain)); !errors.Is(err, catalog.ErrConflict) {
		return err
	}
	return nil
}
