package receipts

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Deps are the dependencies of a Checker. All are required.
type Deps struct {
	Catalog catalog.Catalog
	Classes objstore.Classes
	Monitor *witness.Monitor // stops changes once the catalog is known to be rolled back
	Logger  *slog.Logger
	Clock   func() time.Time // the process's
	// Concurrency is how many objects are read at once.
	Concurrency int
}

// Checker is one auditor's check of receipts. Calls of Run, Reset and CheckSoon must not overlap.
// The other methods are safe for concurrent use.
type Checker struct {
	Deps
	memory  memory
	partial atomic.Int64

	mu         sync.Mutex // the field below
	lastTotals erasure.Totals
}

// New returns a Checker. It does no I/O.
func New(d Deps) *Checker {
	c := &Checker{Deps: d}
	c.Reset()
	return c
}

// Reset discards what earlier passes have learned. The host binds each pass to a database session,
// and calls Reset before the first pass in a new one.
func (c *Checker) Reset() { c.memory = memory{byID: map[string]*receiptMemory{}} }

// CheckSoon makes the next pass check every pending receipt.
func (c *Checker) CheckSoon() {
	c.memory.next = time.Time{}
	for _, m := range c.memory.byID {
		m.next = time.Time{}
	}
}

// Run checks the receipts that are due, and reports failures to the host. It returns how many items
// made progress and, unless that is zero, the longest that the next pass should wait.
func (c *Checker) Run(ctx context.Context, host Host) (worked int, within time.Duration) {
	p := &pass{Checker: c, host: host}
	p.reportFailure(ctx, p.checkReceipts(ctx))
	p.reportFailure(ctx, p.countPartial(ctx))
	return p.worked, p.within
}

// Totals counts the pending receipts as a pass last read them.
func (c *Checker) Totals() erasure.Totals {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastTotals
}

// Partial counts the partial receipts as a pass last read them.
func (c *Checker) Partial() int { return int(c.partial.Load()) }

func (c *Checker) setTotals(t erasure.Totals) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastTotals = t
}

// until is the time until t by the process's clock.
func (c *Checker) until(t time.Time) time.Duration { return t.Sub(c.Clock()) }

// pass is one call of Run.
type pass struct {
	*Checker
	host     Host
	settings catalog.Settings
	chains   map[segment.Chain]*catalog.ChainRow
	now      time.Time // by the catalog's clock
	worked   int
	within   time.Duration
}

// begin reads the settings, the chains and the clock. It also sets now if it returns ErrHeld.
func (c *pass) begin(ctx context.Context) (err error) {
	if c.settings, err = c.Catalog.Settings(ctx); err != nil {
		return err
	}
	rows, err := c.Catalog.Chains(ctx)
	if err != nil {
		return err
	}
	c.chains = make(map[segment.Chain]*catalog.ChainRow, len(rows))
	for i := range rows {
		c.chains[rows[i].Chain] = &rows[i]
	}
	c.now, err = c.trustedNow(ctx)
	return err
}

// trustedNow is the catalog's clock. After a step, the check pauses as deletion does.
func (c *pass) trustedNow(ctx context.Context) (time.Time, error) {
	now, err := c.Catalog.Now(ctx)
	if err != nil {
		return now, err
	}
	return now, c.host.CheckClocks(ctx)
}

func (c *pass) readGrace() time.Duration {
	return c.settings.ReadGrace.Deleting(c.now, catalog.DefaultReadGrace)
}

// passWithin asks for the next pass before its schedule.
func (c *pass) passWithin(d time.Duration) {
	d = max(d, time.Nanosecond)
	if c.within == 0 || d < c.within {
		c.within = d
	}
}

func (c *pass) reportFailure(ctx context.Context, err error) {
	if err == nil || errors.Is(err, oldcopies.ErrHeld) || ctx.Err() != nil {
		return
	}
	c.Logger.Warn("a step of erasing failed and will be retried", "step", receiptsItem, "error", err)
	c.host.SetError(receiptsItem, err)
}
