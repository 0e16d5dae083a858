package cleaner

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
)

const (
	// dropEvery is short compared with the day for which positions are kept in any case.
	dropEvery = time.Hour
	// commitTime is more than an erasure takes from dating its positions to dating its receipt.
	commitTime = time.Hour
)

// dropOldPositions applies the bound on the stored positions of erased rows. It keeps those that a
// ref may still serve, and those that the check of a pending receipt needs.
func (c *pass) dropOldPositions(ctx context.Context, progress *erasure.Progress) error {
	m := &c.memory.erased
	if c.until(m.nextDrop) > 0 {
		return nil
	}
	m.nextDrop = c.Clock().Add(dropEvery)
	if err := c.host.CheckClocks(ctx); err != nil {
		return err
	}
	through, err := c.unneededThrough(ctx, progress.Done())
	if err != nil {
		return err
	}
	return journal.PruneState(ctx, c.state, func() ([]catalog.StateChange, error) { return erasure.PrepareDrop(ctx, c.state, through) })
}

// unneededThrough lowers a serial until its erasure is older than every pending one.
func (c *pass) unneededThrough(ctx context.Context, serial uint64) (uint64, error) {
	oldest, err := c.oldestPendingErasure(ctx)
	if err != nil {
		return 0, err
	}
	if oldest.IsZero() {
		return serial, nil
	}
	chains, err := c.Catalog.Chains(ctx)
	if err != nil {
		return 0, err
	}
	for i := range chains {
		entries, err := erasure.Entries(ctx, c.state, chains[i].Chain)
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			if oldest.Sub(e.At) < commitTime {
				serial = min(serial, e.Serial-1)
			}
		}
	}
	return serial, nil
}

// oldestPendingErasure returns when that was requested, or zero. One that waits only for accepted
// versioning has been checked, and may wait for ever.
func (c *pass) oldestPendingErasure(ctx context.Context) (time.Time, error) {
	for after := ""; ; {
		tasks, err := erasure.Tasks(ctx, c.state, after)
		if err != nil {
			return time.Time{}, err
		}
		if len(tasks) == 0 {
			return time.Time{}, nil
		}
		for i := range tasks { // IDs sort by time
			if tasks[i].Kind == erasure.KindErase && !tasks[i].Accepted {
				return tasks[i].Requested, nil
			}
			after = tasks[i].ID
		}
	}
}
