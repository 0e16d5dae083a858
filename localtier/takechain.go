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
	"github.com/strandline/strandline/localtier/internal/shardenv"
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
	s.owner = assign.AsTaker(s.owner)
	row, incumbent, err := s.displaceOwner(ctx, term)
	if err != nil {
		return nil, fmt.Errorf("take over shard %d: %w", shard, err)
	}
	lease := takenLease{Env: s.newEnv(), duration: s.cfg.LeaseTime}
	stopRenewing := lease.keep(ctx)
	if err := assign.Outwait(ctx, s.catalog, incumbent); err != nil {
		stopRenewing() // without a release, because the rest of the lease makes the next owner wait instead
		return nil, fmt.Errorf("take over shard %d: %w", shard, err)
	}
	if err := s.fenceWithoutRows(ctx, row); err != nil {
		stopRenewing()
		lease.end(ctx, lease.release)
		return nil, fmt.Errorf("take over shard %d: %w", shard, err)
	}
	return func() {
		stopRenewing()
		lease.end(ctx, lease.releaseWithClaim)
	}, nil
}

// displaceOwner acquires the next term, and returns the automatic owner that may still be serving
// reads. No claim describes the new term, so automatic writers respect its lease.
func (s *shardLog) displaceOwner(ctx context.Context, term segment.Term) (row catalog.ChainRow, incumbent assign.Incumbent, _ error) {
	if err := s.witness.Check(ctx); err != nil {
		return row, incumbent, err
	}
	incumbent, slack, err := findIncumbent(ctx, s.catalog, s.chain)
	if err != nil {
		return row, incumbent, err
	}
	s.cfg.LeaseTime = assign.TakerLease + slack
	row, err = s.acquireAfter(ctx, term)
	return row, incumbent, err
}

// findIncumbent returns the automatic writer that may be serving the chain, and the largest slack of any.
func findIncumbent(ctx context.Context, cat catalog.Catalog, chain segment.Chain) (_ assign.Incumbent, slack time.Duration, _ error) {
	view, err := assign.Read(ctx, cat, chain.Epoch)
	if err != nil {
		return assign.Incumbent{}, 0, err
	}
	i := slices.IndexFunc(view.Shards, func(x assign.Shard) bool { return x.Row.Chain == chain })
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
func (s *shardLog) acquireAfter(ctx context.Context, term segment.Term) (row catalog.ChainRow, err error) {
	for range takeAttempts {
		if row, err = s.look(ctx); err != nil {
			return row, err
		}
		if row.Closed {
			return row, ErrChainClosed
		}
		acquiredEarlier := row.Owner == s.owner // by an attempt whose response was lost
		if row.Term != term && !acquiredEarlier {
			return row, fmt.Errorf("%w: term %d has replaced term %d", ErrHeld, row.Term, term)
		}
		if row, err = s.acquireTerm(ctx, row, false); !movedOn(err) {
			break
		}
	}
	return row, err
}

// fenceWithoutRows is the rest of acquire and take, for a term that ends with its fence.
func (s *shardLog) fenceWithoutRows(ctx context.Context, row catalog.ChainRow) error {
	row, err := s.takeOver(ctx, row, false)
	if err != nil {
		return err
	}
	if _, err := s.mirrorMark.RetireEarlier(ctx, false); err != nil {
		return err
	}
	if err := s.rollback.confirm(ctx, s.rollback.withOwnTerm(row)); err != nil {
		return err
	}
	if err := s.localMark.ReportStranded(ctx); err != nil {
		return err
	}
	// The old owner may have failed to mark its local rows. Deletes must be recorded for those too.
	if _, err := s.catalog.UpdateState(ctx, stranded.NoteHeld()); err != nil {
		return fmt.Errorf("record that the previous owner may have unpublished rows: %w", err)
	}
	return stranded.RecordCleanTerm(ctx, s.catalog, s.chain, s.term)
}

// takenLease is the lease of a term that TakeChain has acquired.
type takenLease struct {
	*shardenv.Env
	duration time.Duration
}

// keep renews the lease until ctx ends or stop is called. A failure needs no handling, because
// the term, not the lease, keeps this owner from overwriting the work of a successor.
func (l takenLease) keep(ctx context.Context) (stop func()) {
	renewals, cancel := context.WithCancel(wakeup.Of(ctx).Start(ctx, "renew"))
	var running sync.WaitGroup
	running.Go(func() {
		wakeup.Poll{Every: assign.TakerLease / 3}.Run(renewals, func(ctx context.Context) error {
			_, err := l.Catalog.RenewChain(ctx, l.Chain, l.Owner(), l.Term(), l.duration)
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

// end runs a release even if ctx has ended. A failure only delays the next owner.
func (l takenLease) end(ctx context.Context, release func(context.Context) error) {
	err := latency.Within(context.WithoutCancel(ctx), l.Delays().ForCatalog(catalogTimeout), release)
	if err != nil && !errors.Is(err, catalog.ErrFenced) {
		l.Logger.Warn("cannot release the shard; another writer can take it when the lease ends", "chain", l.Chain.String(), "error", err)
	}
}

func (l takenLease) release(ctx context.Context) error {
	return l.Catalog.ReleaseChain(ctx, l.Chain, l.Owner(), l.Term())
}

// releaseWithClaim also tells automatic writers that they can take the shard at once.
func (l takenLease) releaseWithClaim(ctx context.Context) error {
	if err := l.release(ctx); err != nil {
		return err
	}
	record, err := l.Catalog.GetState(ctx, assign.ClaimKey(l.Chain))
	if errors.Is(err, catalog.ErrNotFound) {
		return nil // static writers have no claims
	}
	if err != nil {
		return err
	}
	if successor := assign.ClaimOf(record).Term > l.Term(); successor {
		return nil
	}
	claim := assign.Claim{Version: record.Version, Owner: l.Owner(), Term: l.Term(), Released: true}
	if _, err := l.Catalog.UpdateState(ctx, claim.Put(l.Chain)); !errors.Is(err, catalog.ErrConflict) {
		return err
	}
	return nil
}
