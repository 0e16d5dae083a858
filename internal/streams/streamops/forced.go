package streamops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

const forcePoll = 250 * time.Millisecond

// forcedChain is a chain that a forced delete waits for.
type forcedChain struct {
	stranded.Forced
	class     segment.Class
	requested time.Time // after the request was stored
}

// Force precedes the delete of a target's published rows in chains whose owners cannot be reached.
// Within stranded.ForcedWait, each owner has either published its rows or is bound to delete them.
func (m *Manager) Force(ctx context.Context, target stranded.Target, purge bool, chains ...segment.Chain) error {
	forced := false
	return dbsession.Run(ctx, m.cat, func(ctx context.Context) error {
		if forced { // it is in the journal, and a second request would cover later rows
			return nil
		}
		err := m.force(ctx, target, purge, chains)
		forced = err == nil
		return err
	})
}

func (m *Manager) force(ctx context.Context, target stranded.Target, purge bool, chains []segment.Chain) error {
	epochs, err := m.cat.Topologies(ctx)
	var waiting []*forcedChain
	for _, c := range chains {
		if top := catalog.EpochIn(epochs, c.Epoch); top != nil {
			f := stranded.Forced{Target: target, Purge: purge, Epoch: c.Epoch, Shard: c.Shard, Shards: top.Shards}
			waiting = append(waiting, &forcedChain{Forced: f, class: top.Class})
		}
	}
	for round := 0; err == nil && len(waiting) > 0; round++ {
		if waiting, err = m.pollForced(ctx, waiting); err == nil && len(waiting) > 0 && round > 0 {
			err = wakeup.Sleep(ctx, forcePoll)
		}
	}
	if err != nil {
		return fmt.Errorf("the forced delete is incomplete; repeat it: %w", err)
	}
	return nil
}

// pollForced advances each chain, and returns those that must still be waited for.
func (m *Manager) pollForced(ctx context.Context, chains []*forcedChain) (waiting []*forcedChain, _ error) {
	stored, err := stranded.ListForced(ctx, m.cat)
	if err != nil {
		return nil, err
	}
	err = journal.Batch(ctx, func(journaled context.Context) error {
		for _, c := range chains {
			due, err := m.checkForced(ctx, c, stored)
			if due && err == nil {
				err = m.commitForced(journaled, c)
			}
			if err != nil && !errors.Is(err, catalog.ErrConflict) {
				return err
			}
			if err != nil || c.State == stranded.Requested {
				waiting = append(waiting, c)
			}
		}
		return nil
	})
	if errors.Is(err, journal.ErrUndone) { // also if an owner has already completed one
		return chains, nil
	}
	return waiting, err
}

// checkForced stores or refreshes c, and reports whether its owner is known to be out of contact.
func (m *Manager) checkForced(ctx context.Context, c *forcedChain, stored []stranded.Forced) (due bool, _ error) {
	now, err := m.cat.Now(ctx)
	if err != nil {
		return false, err
	}
	ownNow := time.Now()
	row, err := m.cat.Chain(ctx, c.Chain())
	if err != nil {
		return false, err
	}
	i := slices.IndexFunc(stored, func(f stranded.Forced) bool { return f.Key == c.Key })
	if i < 0 {
		err := c.Request(ctx, m.cat, &row)
		c.requested = time.Now()
		return false, err
	}
	if c.Forced = stored[i]; c.State == stranded.Uploaded {
		return false, c.Remove(ctx, m.cat)
	}
	// Both clocks must agree, because a trim cannot be undone if one of them has jumped.
	if !now.Before(row.LeaseEnd) && !ownNow.Before(row.LeaseEnd) {
		c.LeaseEnd = row.LeaseEnd
		if other, err := stranded.PreviousMayResume(ctx, m.cat, &row); err != nil || !other {
			return true, err
		}
	}
	ignored := func(f stranded.Forced) bool {
		return f.Chain() == c.Chain() && f.State == stranded.Committed && f.Cut == nil
	}
	return time.Since(c.requested) >= stranded.ForcedWait || slices.ContainsFunc(stored, ignored), nil
}

func (m *Manager) commitForced(ctx context.Context, c *forcedChain) error {
	if err := registerLastUploads(ctx, m.cat, m.classes, c.class, &c.Forced); err != nil {
		return fmt.Errorf("register the last upload of shard %d: %w", c.Shard, err)
	}
	c.State = stranded.Committed
	return c.Store(ctx, m.cat)
}
