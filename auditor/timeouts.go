package auditor

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/state/txn"
)

// timeOutTransactions aborts overdue transactions, which writers do sooner if one is alive. The duty
// clean finds out that the deployment has transactions. Its passes can be long, so absorb-check calls this too.
func (a *Auditor) timeOutTransactions(ctx context.Context) error {
	if a.cfg.DryRun || !a.hasTransactions.Load() {
		return nil
	}
	aborted, err := txn.Sweep(ctx, a.Catalog)
	if txn.LogTimeouts(ctx, a.Logger, aborted); err != nil {
		return fmt.Errorf("abort overdue transactions: %w", err)
	}
	return nil
}
