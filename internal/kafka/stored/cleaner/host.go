package cleaner

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ErrHeld means that deletes are suspended because a clock has stepped or is skewed.
var ErrHeld = errors.New("cleaning is paused")

// Host is everything that cleaning needs from the auditor. It knows nothing about topics, keys or
// transactions. A pass calls it from one goroutine at a time, except for ChargeRead.
type Host interface {
	Mover
	Deadlines
	Remains
	Sweeps
	Reporter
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

// Deadlines schedules the deletion of old copies, which other jobs carry out. A deadline is in the
// catalog when the call returns, and a call may be repeated. The deadline is that of deleted rows,
// or the present if urgent is set.
type Deadlines interface {
	// CheckClocks returns ErrHeld while the catalog's clock must not be trusted.
	CheckClocks(ctx context.Context) error
	// ExpireSlots sets a deadline for each chain's slots, through the last that has one of the rows.
	ExpireSlots(ctx context.Context, rows map[segment.Chain][]segment.Seq, urgent bool) error
	// ExpireObject sets a deadline for a settled object of which at least deadBytes are dead.
	ExpireObject(ctx context.Context, key string, deadBytes int64, urgent bool) error
	// FirstSlots returns a lookup of the first seq in a chain's stored slots, or of its next seq if
	// it has none. The lookup reads each chain once.
	FirstSlots() func(context.Context, segment.Chain) (segment.Seq, error)
}

// Remains finds what can outlast the objects that held some rows.
type Remains interface {
	// CheckBuckets requests the versioning of every bucket.
	CheckBuckets(ctx context.Context) []Bucket
	// MirrorKeys lists the objects of the mirror's keys.
	MirrorKeys(ctx context.Context) ([]string, error)
	// ExpireMirrorKeys has some of those deleted by the deadline of a purge. It returns the ones that
	// wait for an operator instead.
	ExpireMirrorKeys(ctx context.Context, keys []string) (held []string, err error)
}

// Sweeps applies the sweep, with its guards, to what a receipt's search has found.
type Sweeps interface {
	// ReclaimObject schedules the deletion of a compacted object that no ref or reap-check names. It
	// reports false if the object may be the only copy of live rows.
	ReclaimObject(ctx context.Context, store *objstore.Store, key string) (scheduled bool, err error)
	// DeleteStrays deletes the slots that were uploaded again after their deletion, at least a read grace ago.
	DeleteStrays(ctx context.Context, chain segment.Chain) error
}

// Bucket is whether a bucket keeps deleted objects.
type Bucket struct {
	Name string
	// Versioned means that it does, and Accepted that the operator allows it.
	Versioned, Accepted bool
	// Detail describes that setting. Without Versioned, it is a caveat or empty.
	Detail string
	// Err is why the bucket could not be checked.
	Err error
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
