package cleaner

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/state/txn"
)

// TimeOutTransactions aborts overdue transactions whose writer has no Kafka listener. The duty
// clean finds out that the deployment has transactions. Its passes can be long, so absorb-check calls this too.
func (c *Cleaner) TimeOutTransactions(ctx context.Context) error {
	if c.cfg.DryRun || !c.hasTransactions.Load() {
		return nil
	}
	aborted, err := txn.Sweep(ctx, c.Catalog)
	if txn.LogTimeouts(ctx, c.Logger, aborted); err != nil {
		return fmt.Errorf("abort overdue transactions: %w", err)
	}
	return nil
}
