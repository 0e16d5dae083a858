package check

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Config of a walk.
type Config struct {
	// Page is how many catalog rows are read at once. Default 1,000.
	Page int
	// MaxFindings caps each list of the report. Default 10,000.
	MaxFindings int
	// Deep reads and decodes every chunk that a live ref needs: stored digest, CRC, frames,
	// seqs, row sums. Without it only footers are read.
	Deep bool
	// Settled holds the deployment to I5 besides: duties ran dry, so nothing may wait.
	Settled bool
	// Sample looks into one object in so many, by a hash of its key: 0 and 1 into all,
	// below 0 into none. That a named object stands is seen in the listing all the same.
	Sample int
	// Concurrency is how many objects are looked into at once. Default 1, which keeps
	// the calls in one order.
	Concurrency int
	// Progress is told after every object, if set.
	Progress func(objects, bytes int64)
}

// deepBytes bounds the buffers of the objects whose chunks are verified at once: two objects
// with the largest chunks, or as many small ones as Config.Concurrency allows.
const deepBytes = 2 * (segment.ChunkRawMax + deepRead)

// refsAtOnce bounds the refs held by looks under way: a slot may have 50,000.
const refsAtOnce = 100_000

func (c Config) withDefaults() Config {
	if c.Page == 0 {
		c.Page = 1000
	}
	if c.MaxFindings == 0 {
		c.MaxFindings = 10_000
	}
	c.Concurrency = max(c.Concurrency, 1)
	return c
}

// Fsck walks the whole deployment once.
func Fsck(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, cfg Config) (*Report, error) {
	cfg = cfg.withDefaults()
	w := &walk{
		cat: cat, classes: classes, cfg: cfg, report: &Report{Garbage: []GarbageItem{}, Damage: []DamageItem{}},
		passed: map[string]bool{},
		held:   semaphore.NewWeighted(refsAtOnce), decoding: semaphore.NewWeighted(deepBytes),
	}
	steps := []func(context.Context) error{w.begin, w.heads, w.chainRows, w.mirrored, w.transactions, w.buckets, w.journalGaps, w.uploads, w.streams, w.reclaims, w.findings}
	if cfg.Settled {
		steps = append(steps, w.settled)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	dead, err := catalog.DeadObjects(ctx, cat, "")
	if err != nil {
		return nil, err
	}
	w.report.Dead = catalog.SumDead(dead, w.now)
	w.report.judge()
	return w.report, nil
}

// walk is one run of Fsck.
type walk struct {
	cat      catalog.Catalog
	classes  objstore.Classes
	cfg      Config
	mu       sync.Mutex // report, while objects are looked into at once
	report   *Report
	passed   map[string]bool     // under mu: what was told as unreadable
	held     *semaphore.Weighted // refs of looks under way
	decoding *semaphore.Weighted // bytes, up to deepBytes
	now      time.Time
	grace    time.Duration // orphan grace
	chains   map[segment.Chain]catalog.ChainRow
	epochs   map[segment.Epoch]segment.Class
	settles  map[segment.Epoch]bool
	mirror   mirrortable.Status
	losses   chainLosses
	kept     map[string]bool // the kept slots, whose chunks are checked even without Config.Deep
}

func (w *walk) begin(ctx context.Context) error {
	settings, err := w.cat.Settings(ctx)
	if err != nil {
		return fmt.Errorf("read the catalog's settings: %w", err)
	}
	if w.now, err = w.cat.Now(ctx); err != nil {
		return err
	}
	w.grace = settings.OrphanGrace.Deleting(w.now, catalog.DefaultOrphanGrace)
	kept, err := lostrows.ListKept(ctx, w.cat, segment.SegPrefix)
	if err != nil {
		return err
	}
	w.kept = make(map[string]bool, len(kept))
	for _, slot := range kept {
		w.kept[slot.String()] = true
	}
	return w.cursors(ctx)
}

func (w *walk) findings(ctx context.Context) error {
	found, err := lostrows.Unaccepted(ctx, w.cat)
	for i := range found {
		f := &found[i]
		w.report.Unaccepted = append(w.report.Unaccepted, DamageItem{Epoch: f.Epoch, First: f.Missing.First, Last: f.Missing.Last, Why: f.String()})
	}
	return err
}
