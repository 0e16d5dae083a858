package standby

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/unwrap"
)

// Advice is what an operator does about a missing standby.
const Advice = "start or replace the standby, and do not cancel the sessions that wait in SyncRep (see docs/recovery.md)"

// Status describes the primary's synchronous replication.
type Status struct {
	// Known is false unless the catalog is a PostgreSQL primary. The other fields are then zero.
	Known bool
	// Names is the setting synchronous_standby_names.
	Names string
	// NoneConnected means that Names is set, and that no connected standby matches it.
	NoneConnected bool
	// Waiting counts the commits that have waited for a standby for over two seconds, and Longest is
	// the longest such wait. A role without pg_read_all_stats sees only its own commits.
	Waiting int
	Longest time.Duration
}

// Synchronous reports whether PostgreSQL waits for a standby before it acknowledges a commit.
// Services that replicate the disk instead report false.
func (s Status) Synchronous() bool { return s.Names != "" }

// Missing reports whether commits are stalled because no standby confirms them.
func (s Status) Missing() bool { return s.NoneConnected || s.Waiting > 0 }

// Prober is a catalog that can have a standby.
type Prober interface {
	StandbyStatus(ctx context.Context) (Status, error)
}

// Probe returns the status of a catalog or of the one that it wraps. Pass the unwrapped catalog if
// possible: looking through a program's wrapper takes an ordinary read, which a missing standby can delay or fail.
func Probe[C any](ctx context.Context, cat C) (Status, error) {
	prober, ok, err := unwrap.As[Prober](ctx, cat)
	if !ok {
		return Status{}, err
	}
	return prober.StandbyStatus(ctx)
}
