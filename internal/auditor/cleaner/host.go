package cleaner

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/segment"
)

// Host is everything that cleaning needs from the auditor. It knows nothing about topics, keys or
// transactions. A pass calls it from one goroutine at a time.
type Host interface {
	Mover
	oldcopies.Deadlines
	Reporter
	// CheckReceipts is called after the removal of erased rows, so that receipts do not wait for
	// the rest of a pass. The results are added to Result.Worked and Result.Within.
	CheckReceipts(ctx context.Context) (worked int, within time.Duration)
}

// Mover reads and rewrites objects within the auditor's budget.
type Mover interface {
	// Drain settles a chain's slots through an ID ahead of their schedule, and returns the number of
	// objects written, also with an error. Some slots may remain, so the caller must plan again.
	Drain(ctx context.Context, chain segment.Chain, through segment.ID) (outputs int, err error)
	// Rewrite runs a batch under its lease. Unless it fails or is idle, every rewrite is committed
	// whose stream is not in Rewritten.Failures.
	Rewrite(ctx context.Context, batch cleaned.Batch) (Rewritten, error)
	// ChargeRead waits until the budget allows one request for some bytes.
	ChargeRead(ctx context.Context, bytes int64) error
}

// Rewritten is the result of Mover.Rewrite.
type Rewritten struct {
	// Idle is why the batch did not run, or empty if it did.
	Idle string
	// Failures has the error of each stream that was left out.
	Failures map[string]error
}

// Reporter updates the auditor's status and metrics during a pass, which can take long.
type Reporter interface {
	// Count adds n to a named counter.
	Count(name string, n int)
	// CountCleaned counts a partition whose cleaning is complete.
	CountCleaned(reason Reason)
	// CountKept counts one case in which data was kept.
	CountKept(reason string)
	// SetError records why a shard, a chain or the removal of aborts failed. A nil error clears that.
	SetError(item string, err error)
	// CheckForLoss raises an alarm if the cause of a failure is a lost object.
	CheckForLoss(ctx context.Context, failure error)
}
