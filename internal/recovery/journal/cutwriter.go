package journal

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// CutEvery is how often a deployment writes a cut that no commit waits for.
	CutEvery = 10 * time.Second
	// cutWindow separates the cuts that one process writes for waiting commits. Each costs two PUTs and a GET.
	cutWindow = 200 * time.Millisecond
	// directoryCutWindow replaces it where requests are free, and only bounds the number of files.
	directoryCutWindow = 10 * time.Millisecond
)

// Cuts writes the outcomes of transactions to the journal for one process. It is safe for concurrent use.
type Cuts struct {
	journal *Journal
	window  time.Duration
	stored  atomic.Pointer[cutSummary] // nil until a cut is known to exist
	used    atomic.Bool

	turn    chan struct{} // held while writing; guards started
	started time.Time
}

// NewCuts makes no request.
func NewCuts(cat catalog.Catalog, classes objstore.Classes) *Cuts {
	c := &Cuts{journal: New(cat, classes), window: cutWindow, turn: make(chan struct{}, 1)}
	if store := c.journal.store; store != nil && strings.HasPrefix(store.Name(), "file://") {
		c.window = directoryCutWindow
	}
	return c
}

// Journal returns the journal that the cuts are written to.
func (c *Cuts) Journal() *Journal { return c.journal }

// Start returns once the journal has a cut. Call it after a lane was written, before a transaction can begin.
func (c *Cuts) Start(ctx context.Context) error {
	c.used.Store(true)
	return c.await(ctx, func(s *cutSummary) bool { return s.Entry != 0 })
}

// Await returns once the commits of a stored head are as durable as their rows: at once with
// mirroring, and otherwise when the bucket has them. Concurrent callers share a cut.
func (c *Cuts) Await(ctx context.Context, head txn.Head) error {
	c.used.Store(true)
	table := c.journal.cat.Mirror()
	if table.Known() == mirrortable.Enabled {
		return nil
	}
	return c.await(ctx, func(s *cutSummary) bool { return s.has(head) })
}

// AwaitResumed returns once the bucket shows that a head's lane is no longer released. That takes one
// cut after a clean stop, and usually no request.
func (c *Cuts) AwaitResumed(ctx context.Context, head txn.Head) error {
	if head.Resumed == 0 {
		return nil
	}
	c.used.Store(true)
	return c.await(ctx, func(s *cutSummary) bool { return s.Lanes[head.Lane].Serial >= head.Resumed })
}

func (c *Cuts) await(ctx context.Context, enough func(*cutSummary) bool) error {
	done := func() bool { s := c.stored.Load(); return s != nil && enough(s) }
	if c.journal.store == nil || done() {
		return nil
	}
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if done() {
		return nil
	}
	if wait := c.window - time.Since(c.started); wait > 0 {
		if err := wakeup.Sleep(ctx, wait); err != nil {
			return err
		}
	}
	c.started = time.Now()
	last, err := c.journal.writeCut(ctx, func(log *cutLog) bool { return enough(&log.Last) })
	if err != nil {
		return fmt.Errorf("record transactions in the bucket: %w", err)
	}
	if c.stored.Store(last); !enough(last) {
		return ErrUndone
	}
	return nil
}

// Flush writes a cut if the last one lacks a change, and is at least this old.
func (c *Cuts) Flush(ctx context.Context, age time.Duration) error {
	c.used.Store(true)
	return c.journal.refreshCut(ctx, func(log *cutLog, current bool) bool {
		recent := log.version != 0 && log.age < age
		return current || recent
	})
}

// Close writes a last cut, unless this process has seen no transaction.
func (c *Cuts) Close(ctx context.Context) error {
	if !c.used.Load() {
		return nil
	}
	return c.Flush(ctx, 0)
}

// maintainCut also writes a cut after other rows, because a rebuild reads the partitions from the last cut on.
func (j *Journal) maintainCut(ctx context.Context, slots segment.ID) error {
	return j.refreshCut(ctx, func(log *cutLog, current bool) bool { return current && log.Last.Slots >= slots })
}

func (j *Journal) refreshCut(ctx context.Context, skip func(log *cutLog, current bool) bool) error {
	heads, err := txn.ReadHeads(ctx, j.cat)
	if err != nil || !heads.Used() || j.store == nil {
		return err
	}
	_, err = j.writeCut(ctx, func(log *cutLog) bool { return skip(log, log.Last.has(heads.Lanes[:]...)) })
	return err
}

// writeCut returns the cut that it wrote, or the last one. The cut is read before the witness advances,
// and in the same database session. So a catalog that loses any of it is stale, and cuts never diverge.
func (j *Journal) writeCut(ctx context.Context, skip func(*cutLog) bool) (*cutSummary, error) {
	session, err := j.cat.Session(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cat := catalog.Within(ctx, session), witness.RegisteredOnly(j.cat)
	log, err := readCutLog(ctx, cat)
	if err != nil {
		return nil, err
	}
	if skip(log) {
		return &log.Last, nil
	}
	incremental := j.cutsIncrementally()
	if incremental && j.store.Counters().Throttled > 0 { // commits wait, and the store may limit the writes per key
		j.witness.Rotate()
	}
	s, err := readCut(ctx, cat, &log.Before, incremental)
	if err != nil {
		return nil, err
	}
	s.Proven = log.Proven.Serial
	var sum cutSummary
	err = j.write(ctx, false, func(e *entry) error {
		sum = s.summary(e.id.Number)
		return e.addCut(s)
	})
	if err != nil {
		return nil, err
	}
	if err := j.logCut(ctx, &sum); err != nil {
		return nil, err
	}
	if incremental {
		_ = j.moveIdleOffsets(ctx, &storedOffsets{session, sum.Serial, s.versions}) // the cut is stored, and the next one tries again
	}
	return &sum, nil
}

// addCheckpointCut ends a checkpoint with a full cut, under the rule of writeCut. It returns nil if
// the deployment has no transactions.
func (j *Journal) addCheckpointCut(ctx context.Context, e *entry) (*cutSummary, error) {
	session, err := j.cat.Session(ctx)
	if err != nil {
		return nil, err
	}
	ctx = catalog.Within(ctx, session)
	s, err := e.addFullCut(ctx)
	if err != nil || s == nil {
		return nil, err
	}
	return new(s.summary(e.id.Number)), j.witness.Advance(ctx)
}
