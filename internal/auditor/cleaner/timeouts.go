package cleaner

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// TimeOutTransactions aborts overdue transactions whose writer has no Kafka listener. The duty
// clean finds out that the deployment has transactions. Its passes can be long, so absorb-check calls this too.
func (c *Cleaner) TimeOutTransactions(ctx context.Context) error {
	err := c.sweepLanes(ctx)
	if errors.Is(err, txn.ErrUnreadable) {
		return nil // the duty clean reports it, and absorb-check must not back off
	}
	return err
}

// sweepTransactions reports unreadable records as a failed item, so that the duty does not back off.
func (c *pass) sweepTransactions(ctx context.Context) error {
	err := c.sweepLanes(ctx)
	if err != nil && !errors.Is(err, txn.ErrUnreadable) {
		return err
	}
	c.host.SetError(timeoutsItem, err)
	return nil
}

func (c *Cleaner) sweepLanes(ctx context.Context) error {
	if !c.hasTransactions.Load() {
		return nil
	}
	aborted, err := txn.Sweep(ctx, c.Catalog)
	if txn.LogTimeouts(ctx, c.Logger, aborted); err != nil {
		return fmt.Errorf("abort overdue transactions: %w", err)
	}
	return nil
}
