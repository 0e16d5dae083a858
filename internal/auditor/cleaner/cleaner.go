package cleaner

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Duty names the auditor's job and its leases. It has no markers.
const Duty catalog.Duty = "clean"

// Deps are the dependencies of a Cleaner. All are required.
type Deps struct {
	ID      string // of this process, in leases
	Catalog catalog.Catalog
	Classes objstore.Classes
	Monitor *witness.Monitor // stops rewrites once the catalog is known to be rolled back
	Logger  *slog.Logger
	Clock   func() time.Time // the process's
}

// Config has no defaults. The auditor derives it from its own validated settings.
type Config struct {
	// Period is the longest expected time from one pass to the next.
	Period time.Duration
	// TombstoneLag is how long a tombstone may wait for cleaning, whatever the topic's maximum lag.
	TombstoneLag time.Duration
	// KeyBytes bounds the memory for keys.
	KeyBytes int64
	// Backoff and BackoffMax bound the pause of a partition that failed.
	Backoff, BackoffMax time.Duration
}

// Cleaner is one auditor's cleaning job. Calls of Run must not overlap. The other methods are safe
// for concurrent use.
type Cleaner struct {
	Deps
	cfg    Config
	memory memory // only Run uses it

	hasTransactions atomic.Bool

	mu         sync.Mutex // the fields below
	lastTotals cleaned.Totals
	totalsAt   time.Time
	holdUp     holdUp
}

// New returns a Cleaner. It does no I/O.
func New(d Deps, cfg Config) *Cleaner {
	c := &Cleaner{Deps: d, cfg: cfg}
	c.Reset()
	return c
}

// Reset discards what earlier passes have learned. The host binds each pass to a database session,
// and calls Reset before the first pass in a new one.
func (c *Cleaner) Reset() {
	c.memory = memory{
		partitions: map[string]*partitionMemory{},
		drained:    map[segment.Chain]time.Time{},
		outcomes:   txn.NewOutcomes(c.Catalog),
	}
	c.memory.outcomes.Partial = true
}

// Result is what a pass did, even if it then failed.
type Result struct {
	// Worked counts the items that made progress.
	Worked int
	// Again means that more work is ready, so the next pass should not wait for its schedule.
	Again bool
	// Within, unless it is zero, is the longest that the next pass should wait.
	Within time.Duration
}

// Run removes erased rows, and lets the host check the receipts. It then checks the partitions of
// compacted topics, shard by shard, cleans those that are due, and continues the removal of aborted rows.
func (c *Cleaner) Run(ctx context.Context, host Host) (Result, error) {
	p := &pass{Cleaner: c, host: host, state: c.Catalog, drained: map[segment.Chain]bool{}}
	p.runErasures(ctx)
	err := p.run(ctx)
	if errors.Is(err, oldcopies.ErrHeld) {
		return p.result, nil // the host has reported it
	}
	return p.result, err
}

// Totals covers all compacted topics as a pass last read them. The lag includes the time since then.
func (c *Cleaner) Totals() cleaned.Totals {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.lastTotals
	if t.Due > 0 {
		t.BehindSeconds += c.Clock().Sub(c.totalsAt).Seconds()
	}
	return t
}

func (c *Cleaner) setTotals(t cleaned.Totals) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastTotals, c.totalsAt = t, c.Clock()
}

// until is the time until t by the process's clock.
func (c *Cleaner) until(t time.Time) time.Duration { return t.Sub(c.Clock()) }
