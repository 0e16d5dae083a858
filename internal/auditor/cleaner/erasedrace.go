package cleaner

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// A job that loses a race with the rewrite of erased rows leaves a copy of them, which stays for the
// orphan grace and so misses the receipt's deadline. The rewrite itself invites that race, because
// the slots that it settles schedule merges. So other rewrites of settled objects wait for it.

// leastPatience covers the wait for the next pass of the duty.
const leastPatience = 20 * time.Second

// holdUp accounts for the time that other jobs have waited.
type holdUp struct {
	at      time.Time // of the last decision
	holding bool
	excess  time.Duration // of waiting over working
}

// decide grants a wait unless the jobs have waited for longer than they have worked, by some patience.
func (h *holdUp) decide(now time.Time, patience time.Duration) bool {
	elapsed := now.Sub(h.at)
	if h.holding {
		h.excess = min(h.excess+elapsed, max(patience, h.excess))
	} else {
		h.excess = max(h.excess-elapsed, 0)
	}
	h.at, h.holding = now, h.excess < patience
	return h.holding
}

// ErasesSoon reports whether other jobs should leave settled objects alone for now. However many
// erasures are requested or fail, those jobs get about half of the time.
func (c *Cleaner) ErasesSoon(ctx context.Context) (bool, error) {
	patience, err := c.patience(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.holdUp.decide(c.Clock(), patience), err
}

// patience returns how long other jobs may wait, or zero if no recent erasure awaits its rewrite.
func (c *Cleaner) patience(ctx context.Context) (time.Duration, error) {
	records, err := statetable.GetStates(ctx, c.Catalog, []string{erasure.HeadKey, erasure.ProgressKey})
	if err != nil {
		return 0, err
	}
	var head erasure.Head
	if err := statetable.Decode(records[erasure.HeadKey], &head); err != nil {
		return 0, err
	}
	var progress erasure.Progress
	if err := statetable.Decode(records[erasure.ProgressKey], &progress); err != nil {
		return 0, err
	}
	if progress.Done() >= head.Serial {
		return 0, nil
	}
	settings, err := c.Catalog.Settings(ctx)
	if err != nil {
		return 0, err
	}
	now, err := c.Catalog.Now(ctx)
	if err != nil {
		return 0, err
	}
	patience := max(settings.ReadGrace.Deleting(now, catalog.DefaultReadGrace)/4, leastPatience)
	if now.Sub(records[erasure.HeadKey].Updated).Abs() >= patience {
		return 0, nil
	}
	return patience, nil
}
