package bucketmove

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
)

// refuseLeased returns localtier.ErrHeld if a writer owns a shard.
func refuseLeased(ctx context.Context, cat catalog.Catalog) error {
	row, err := leasedChain(ctx, cat)
	if row == nil {
		return err
	}
	return fmt.Errorf("%w: the writer at %s holds shard %d; stop it first; if it crashed, start and stop it once, which also publishes its rows, or wait until %s",
		localtier.ErrHeld, row.Address, row.Shard, row.LeaseEnd.Format(time.RFC3339))
}

// leasedChain returns any chain with an unexpired lease, or nil.
func leasedChain(ctx context.Context, cat catalog.Catalog) (leased *catalog.ChainRow, _ error) {
	now, err := cat.Now(ctx)
	if err != nil {
		return nil, err
	}
	chains, err := cat.Chains(ctx)
	for i := range chains {
		if !chains[i].Closed && now.Before(chains[i].LeaseEnd) {
			return &chains[i], err
		}
	}
	return nil, err
}

// findRunning describes a process that may write to the old bucket, or returns "".
func (m *move) findRunning(ctx context.Context) (string, error) {
	row, err := leasedChain(ctx, m.catalog)
	if err != nil {
		return "", err
	}
	if row != nil {
		return fmt.Sprintf("the writer at %q to stop, or for its lease to end at %s if it crashed", row.Address, row.LeaseEnd.UTC().Format(time.RFC3339)), nil
	}
	epochs, err := m.catalog.Topologies(ctx)
	if err != nil {
		return "", err
	}
	if len(epochs) > 0 {
		view, err := assign.Read(ctx, m.catalog, epochs[len(epochs)-1].Epoch)
		if err != nil {
			return "", err
		}
		for _, member := range view.Members {
			if member.Age <= assign.DeadAfter+member.Slack {
				return fmt.Sprintf("the writer at %q to stop sending heartbeats", member.Address), nil
			}
		}
	}
	status, err := m.catalog.Status(ctx)
	switch {
	case err != nil:
		return "", err
	case status.Auditors > 0:
		return "the auditors to stop", nil
	case node.LiveProbes().InUse(m.from.Store):
		return "a process on this machine to close " + m.from.Name(), nil
	}
	return "", nil
}

// awaitStop reports whether all processes stopped within the limit.
func (m *move) awaitStop(ctx context.Context, limit time.Duration) (bool, error) {
	for end := time.Now().Add(limit); time.Now().Before(end); {
		running, err := m.findRunning(ctx)
		if err != nil {
			return false, fmt.Errorf("look for running processes: %w", err)
		}
		if running == "" {
			return true, nil
		}
		m.notify("Waiting for %s.", running)
		if err := wakeup.Sleep(ctx, stopPoll); err != nil {
			return false, err
		}
	}
	return false, nil
}
