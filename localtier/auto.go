package localtier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Assignment describes automatic shard assignment as one writer sees it.
type Assignment struct {
	// Members counts the responsive automatic writers, including this one.
	Members int
	// Waiting counts the shards that have no responsive owner.
	Waiting int
	// Handovers counts the shards that this writer handed over, and Failovers those it took
	// without a handover.
	Handovers, Failovers int64
}

// assigner takes and hands over the shards of a writer opened with Options.Auto.
type assigner struct {
	w      *Writer
	id     string
	chains catalog.Catalog
	bucket absorb.Bucket
	limits *limits
	lock   io.Closer
	prober *assign.Prober

	started chan error    // receives the outcome of the first shards
	leave   chan struct{} // asks the loop to drain; capacity 1
	left    chan struct{} // closed when there is nothing more to hand over
	stopped chan struct{} // closed when the loop and its jobs have ended
	stop    context.CancelFunc
	abort   context.CancelFunc // also cancels the jobs
	closed  sync.Once

	trust trust

	members, waiting     atomic.Int64
	handovers, failovers atomic.Int64
	unready              atomic.Pointer[error]
	usableUntil          atomic.Pointer[time.Time] // without the catalog; see cutOff

	rounds
}

// openAuto joins the automatic writers and takes the shards that are available at once.
func openAuto(ctx context.Context, o Options, b absorb.Bucket) (*Writer, error) {
	lock, err := lockAutoDir(o)
	if err != nil {
		return nil, err
	}
	w := &Writer{opts: o, shards: map[segment.Shard]*shardLog{}, over: make(chan struct{})}
	w.auto = &assigner{
		w: w, id: o.newID(o.Dir).String(), chains: o.Catalog, bucket: b, limits: newLimits(o), lock: lock, rounds: newRounds(o),
		started: make(chan error, 1), leave: make(chan struct{}, 1), left: make(chan struct{}), stopped: make(chan struct{}),
		trust: trust{heard: leasePeriod{Life: assign.Trust, Now: time.Now}}, prober: assign.NewProber(o.Network),
	}
	if o.unchecked {
		w.auto.bucketErr = witness.ErrUnchecked // until the first probe
	}
	w.auto.start()
	w.serve(ctx, w.auto.limits)
	select {
	case err = <-w.auto.started:
	case <-w.auto.stopped: // the epoch is already ending
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, latency.Within(context.WithoutCancel(ctx), catalogTimeout, w.Close))
	}
	return w, nil
}

// lockAutoDir keeps a second automatic writer out of the directory, and finishes interrupted
// calls of discard.
func lockAutoDir(o Options) (io.Closer, error) {
	if err := o.fs().MkdirAll(o.Dir); err != nil {
		return nil, fmt.Errorf("create the writer's directory: %w", err)
	}
	lock, err := o.fs().Lock(filepath.Join(o.Dir, segment.LockFile))
	if err != nil {
		return nil, advice.Errorf("each writer needs its own %s: %w", advice.Dir, err)
	}
	names, err := o.fs().ReadDir(o.Dir)
	for _, name := range names {
		rest, removed := strings.CutPrefix(name, removedPrefix)
		if _, ok := parseChain(rest); ok && removed {
			err = errors.Join(err, removeTree(o.fs(), filepath.Join(o.Dir, name)))
		}
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

func (a *assigner) start() {
	jobs, abort := context.WithCancel(a.w.opts.task.Start(context.Background(), "assigner"))
	loop, stop := context.WithCancel(jobs)
	a.jobCtx, a.abort, a.stop = jobs, abort, stop
	a.limits.heartbeats.Resume(loadBeat(a.w.opts, beatFile))
	a.jobs.Go(func() { a.saveBeats(a.w.opts.task.Start(loop, "heartbeat file")) })
	go func() {
		defer close(a.stopped)
		a.run(loop)
		a.prober.Wait()
		a.jobs.Wait()
	}()
}

// halt freezes the set of shards. Moves in flight get a moment to finish.
func (a *assigner) halt(ctx context.Context) {
	if a == nil {
		return
	}
	a.stop()
	select {
	case <-a.stopped:
	case <-ctx.Done():
	case <-time.After(a.catalogLimit()):
	}
	a.abort()
	<-a.stopped
}

// Leave hands the shards of an automatic writer to the other writers and takes no new ones.
// Shards that nobody can take stay in service until Close. Call it before closing a listener,
// so that requests are served during the handover. It does nothing without Options.Auto.
func (w *Writer) Leave(ctx context.Context) {
	if w.auto == nil {
		return
	}
	select {
	case w.auto.leave <- struct{}{}:
	default:
	}
	if deadline, ok := ctx.Deadline(); ok { // keep time for Close
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	select {
	case <-w.auto.left:
	case <-w.auto.stopped:
	case <-ctx.Done():
	}
}

// close is Writer.Close for an automatic writer.
func (a *assigner) close(ctx context.Context) (err error) {
	a.closed.Do(func() {
		a.w.Leave(ctx)
		a.halt(ctx)
		a.w.stopLoops()
		err = a.w.each(func(s *shardLog) error {
			if s.StoppedBy() != nil || a.plan.Reserve {
				return s.close(ctx)
			}
			return s.auto.release(ctx, "")
		})
		// If this fails, the other writers delete the record.
		_ = latency.Within(ctx, a.delays().ForCatalog(assign.Heartbeat), func(ctx context.Context) error {
			return a.limits.heartbeats.Send(ctx, catalog.StateChange{Key: assign.MemberPrefix + a.id, Delete: true})
		})
		err = errors.Join(err, a.lock.Close())
	})
	return err
}

func (a *assigner) update(ctx context.Context, changes ...catalog.StateChange) error {
	call := a.w.opts.latency.calls.Begin(0)
	_, err := a.w.opts.Catalog.UpdateState(ctx, changes...)
	call.End(catalogResponded(err))
	return err
}

// refusal reports shards that cannot be opened until an operator acts.
func (a *assigner) refusal() error {
	if a != nil {
		if err := a.unready.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// Assignment reports on automatic assignment. It is zero without Options.Auto.
func (w *Writer) Assignment() Assignment {
	a := w.auto
	if a == nil {
		return Assignment{}
	}
	return Assignment{
		Members: int(a.members.Load()), Waiting: int(a.waiting.Load()), Handovers: a.handovers.Load(), Failovers: a.failovers.Load(),
	}
}
