package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// maxPasses bounds how often a round plans again. A copy that outpaces the source needs only a few.
	maxPasses = 30
	// fullEvery is how often a process lists the destination and writes a full manifest.
	fullEvery = 24 * time.Hour
	// clockMargin leaves part of MaxRound for writing the manifest, and for differences between clocks.
	clockMargin = 10 * time.Minute
	// retryAfter is the longest pause after a failed round.
	retryAfter = time.Minute
)

// errPlanAgain means that a snapshot cannot be completed. Its copies serve the next one.
var errPlanAgain = errors.New("the source changed before the snapshot was copied")

// RunOptions are the dependencies of a Runner. Only Source and To are required.
type RunOptions struct {
	Source objstore.Classes // is only read
	To     *objstore.Store  // is never asked to delete or replace an object
	Now    func() time.Time
	NewID  func() segment.UUID
	Wait   func(context.Context, time.Duration) error
	// Concurrency limits the objects in flight. With 1 the order of requests is fixed.
	Concurrency int
	// Store configures the stores through which a round checks its snapshot.
	Store    objstore.Config
	Log      *slog.Logger
	Progress func(objcopy.Progress)
}

// Runner copies snapshots of one deployment to one destination. Only Stats may be called during a round.
type Runner struct {
	opts   RunOptions
	source *snapshot.Source
	to     *Destination
	copier *objcopy.Copier
	meter  *objcopy.Meter
	copies copyIndex
	parts  copyParts
	stats  runStats

	opened  bool         // see open
	owner   segment.UUID // the deployment that the destination belongs to, or zero if that is unchecked
	listed  bool         // copies was compared with the destination
	newest  *Manifest    // empty if there is none
	base    *Manifest    // this process's full manifest, or nil
	corrupt map[snapshot.Object]corruption

	fruitless fruitlessSearch
}

// NewRunner makes no request.
func NewRunner(opts RunOptions) (_ *Runner, err error) {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.NewID == nil {
		opts.NewID = uuid.New
	}
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	r := &Runner{
		opts: opts, to: &Destination{Store: opts.To}, meter: objcopy.NewMeter(opts.Now, opts.Progress),
		corrupt: map[snapshot.Object]corruption{},
	}
	r.copier = objcopy.New(objcopy.Options{Concurrency: opts.Concurrency, Meter: r.meter})
	r.source, err = snapshot.NewSource(snapshot.Options{Classes: opts.Source, Keeper: keeper{r}, Now: opts.Now, Concurrency: opts.Concurrency})
	if err != nil {
		return nil, err
	}
	return r, checkOutsideSource(opts.Source, opts.To)
}

// Run takes one snapshot.
func Run(ctx context.Context, opts RunOptions) (*Manifest, error) {
	r, err := NewRunner(opts)
	if err != nil {
		return nil, err
	}
	return r.Round(ctx)
}

// Every starts a round at each interval until ctx ends, and passes each snapshot to saved. It logs and
// retries failures. Only a destination that is wrong before the first snapshot is returned as an error.
func (r *Runner) Every(ctx context.Context, interval time.Duration, saved func(*Manifest)) (fatal error) {
	pause := func(last wakeup.Outcome) time.Duration {
		if last.Err != nil {
			return min(interval, retryAfter)
		}
		return max(interval-last.Took, 0)
	}
	poll := wakeup.Poll{AtOnce: true, Pause: pause, Wait: r.opts.Wait, Logger: r.opts.Log, Warning: "the backup round failed, and will be retried"}
	poll.Run(ctx, func(ctx context.Context) error {
		m, err := r.Round(ctx)
		if errors.Is(err, ErrWrongDestination) && r.Stats().Succeeded == 0 {
			fatal = err
			return wakeup.ErrStop
		}
		if err == nil {
			r.stats.setLastPrune(r.lastPrune(ctx))
			saved(m)
		}
		return err
	})
	return fatal
}

// Round takes a snapshot, copies what the destination lacks, and writes the manifest. Corrupt or missing
// objects in the source are not an error: see Manifest.Damaged and Manifest.Incomplete. The caller must not change the result.
func (r *Runner) Round(ctx context.Context) (*Manifest, error) {
	m, err := r.runPasses(ctx)
	r.stats.countRound(err)
	if err != nil {
		r.opened = false // a write may have succeeded without a response
		return nil, adviseOnRound(err)
	}
	return m, nil
}

func (r *Runner) runPasses(ctx context.Context) (m *Manifest, err error) {
	if err := r.open(ctx); err != nil {
		return nil, err
	}
	before, omissions := r.Stats(), 0
	for range maxPasses {
		m, err = r.copySnapshot(ctx)
		if errors.Is(err, errPlanAgain) {
			r.opts.Log.DebugContext(ctx, "planning the snapshot again", "reason", err)
			continue
		}
		if errors.Is(err, errOmitted) {
			if omissions++; omissions < maxOmissions {
				continue
			}
			m.Incomplete, err = err.Error(), nil
		}
		if err != nil {
			return nil, err
		}
		after := r.Stats()
		m.CopiedObjects, m.CopiedBytes = int(after.CopiedObjects-before.CopiedObjects), after.CopiedBytes-before.CopiedBytes
		// A crash here leaves copies without a snapshot. The next round uses them, or a prune deletes them.
		return m, r.save(ctx, m)
	}
	return nil, fmt.Errorf("no snapshot after %d passes: %w; the copy must be faster than the source's writes, and running it again resumes it", maxPasses, err)
}

func (r *Runner) copySnapshot(ctx context.Context) (*Manifest, error) {
	taken, err := r.source.Take(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.checkNotEmptied(taken); err != nil {
		return nil, err
	}
	if err := r.listCopies(ctx, taken); err != nil {
		return nil, err
	}
	m, err := r.copyAndVerify(ctx, taken)
	if r.opts.Now().Sub(taken.Began) > MaxRound-clockMargin {
		r.listed = false // a prune may have deleted the first copies
		if err == nil || errors.Is(err, errOmitted) {
			err = fmt.Errorf("%w: the copy took over %s", errPlanAgain, MaxRound-clockMargin)
		}
	}
	return m, err
}

// copyAndVerify returns a manifest together with errOmitted.
func (r *Runner) copyAndVerify(ctx context.Context, taken *snapshot.Snapshot) (*Manifest, error) {
	if err := r.copyMissing(ctx, taken); err != nil {
		return nil, err
	}
	m, err := r.manifestOf(taken)
	if err != nil {
		return nil, err
	}
	return m, r.verifySnapshot(ctx, m)
}

func (r *Runner) save(ctx context.Context, m *Manifest) error {
	// IDs keep their order even if the clock goes back.
	moment := r.newest.Entry().Began.Add(time.Millisecond)
	if m.Began.After(moment) {
		moment = m.Began
	}
	m.ID, m.Finished = NewID(moment, r.opts.NewID()), r.opts.Now()
	m.linkTo(r.newest)
	if err := r.to.Save(ctx, m, r.base); err != nil {
		return err
	}
	r.base = cmp.Or(r.base, m)
	r.setNewest(m)
	r.warnOfSource(ctx, m)
	return nil
}

// setNewest forgets the copies that the snapshot does not name, because a prune may delete them.
func (r *Runner) setNewest(m *Manifest) {
	r.newest = m
	r.source.ExpectMirrorKeys(m.MirrorKeys)
	r.copies.reset(m.Objects)
	r.stats.setNewest(m.Summary())
}

func adviseOnRound(err error) error {
	switch {
	case errors.Is(err, snapshot.ErrNoIdentity):
		return fmt.Errorf("%w: %w", ErrSourceRefused, err)
	case errors.Is(err, objstore.ErrNoSpace):
		return fmt.Errorf("%w; earlier snapshots are intact, so add space or run strandline backup prune, and try again", err)
	}
	return err
}
