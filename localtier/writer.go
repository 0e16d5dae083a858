package localtier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Writer owns shards of one epoch and appends to them. It is safe for concurrent
// use.
type Writer struct {
	opts     Options
	shards   map[segment.Shard]*shardLog // changed after Open only by auto, under shardsMu
	shardsMu sync.RWMutex
	auto     *assigner // nil unless Options.Auto

	end     context.CancelFunc // stops the loops below
	running sync.WaitGroup     // retention, and the look at the topology
	over    chan struct{}      // closed at the end of the epoch
	aside   asideWeight
	limits  *limits
}

// Open takes every shard of o.Shards: recovers its directory, resumes the chain or
// acquires and fences it, and starts its publisher. Either all are served or none:
// no chain is taken before all directories were found fit to have theirs, and on a
// later error those already taken are released.
//
// Errors of note: ErrHeld (another owner's lease lives), ErrLeftover, ErrRolledBack,
// ErrChainClosed, wal.ErrLocked, *segment.CorruptionError; all inside a *ShardError.
func Open(ctx context.Context, o Options) (*Writer, error) {
	o, err := o.complete()
	if err != nil {
		return nil, err
	}
	set, err := o.Classes.Set(string(o.Topology.Class))
	if err != nil {
		return nil, err
	}
	err = o.witness.Poll(ctx, o.Now())
	if o.unchecked = isUnchecked(err); err != nil && !o.unchecked {
		return nil, err
	}
	if err := formatlevel.Migrate(ctx, o.Catalog, o.Classes, formatlevel.RefuseIfSeen); err != nil {
		return nil, err
	}
	o.mirror = o.Catalog.Mirror()
	o.task = wakeup.Of(ctx)
	if o.Auto {
		return openAuto(ctx, o, absorb.Bucket{Set: set, Class: o.Topology.Class})
	}
	shared := newLimits(o)
	shared.heartbeats.Resume(loadBeat(o, staticBeatFile))
	fit, err := openAll(ctx, o, absorb.Bucket{Set: set, Class: o.Topology.Class}, shared)
	if err != nil {
		return nil, o.blameCatalog(ctx, err)
	}
	w := &Writer{opts: o, shards: make(map[segment.Shard]*shardLog), over: make(chan struct{})}
	var g errgroup.Group // no shared cancel: a half-made fence of one shard is not another's fault
	owned := make([]bool, len(fit))
	for i, s := range fit {
		g.Go(func() error {
			err := s.own(ctx)
			owned[i] = err == nil
			return err
		})
	}
	err = g.Wait()
	for i, s := range fit {
		if owned[i] {
			w.shards[o.Shards[i]] = s
		}
	}
	if err != nil {
		return nil, errors.Join(o.blameCatalog(ctx, err), w.each(func(s *shardLog) error { return s.giveBack(ctx) }))
	}
	w.serve(ctx, shared)
	return w, nil
}

// serve starts what all shards share.
func (w *Writer) serve(opening context.Context, shared *limits) {
	ctx, end := context.WithCancel(w.opts.task.Start(context.Background(), "writer"))
	w.end, w.limits = end, shared
	for _, loop := range []func(context.Context){w.retainLoop, w.watchLoop, w.evictLoop, w.witnessLoop, w.mirrorLoop, w.staticBeatLoop} {
		w.running.Go(func() { loop(ctx) })
	}
	// After a rebuild, the operator salvages as soon as the writer is ready. After a reshard,
	// appends are waiting for this writer.
	wait, reconciled := !w.opts.unchecked && hasRebuiltDirs(opening, w.opts), make(chan struct{})
	w.running.Go(func() {
		if w.opts.awaitBucket(ctx) {
			reconcileEnded(ctx, w.opts)
		}
		close(reconciled)
		rejudgeLoop(ctx, w.opts)
	})
	if wait {
		_ = awaitClosed(opening, reconciled) // it continues in the background
	}
}

// openAll recovers every shard's directory; all fit, or none is left open.
func openAll(ctx context.Context, o Options, b absorb.Bucket, limits *limits) ([]*shardLog, error) {
	opened := make([]*shardLog, len(o.Shards))
	var g errgroup.Group
	for i, shard := range o.Shards {
		g.Go(func() (err error) {
			opened[i], err = openShard(ctx, o, b, shard, limits)
			return err
		})
	}
	err := g.Wait()
	if err == nil {
		return opened, nil
	}
	for _, s := range opened {
		if s != nil {
			err = errors.Join(err, s.closeLog())
		}
	}
	return nil, err
}

// complete fills in defaults and checks what does not need I/O.
func (o Options) complete() (Options, error) {
	if err := o.Config.Validate(); err != nil {
		return o, err
	}
	if o.Auto && o.Config.TopologyEvery == 0 {
		// A reshard pauses appends from when the first writer notices it until the last one has.
		o.Config.TopologyEvery = assign.Heartbeat
	}
	o.Config = o.Config.forBuckets(o.Classes[string(o.Topology.Class)], o.Topology.Settle).withDefaults()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Dir == "" || o.Catalog == nil {
		return o, fmt.Errorf("%w: a writer needs a directory and a catalog", ErrInvalid)
	}
	if o.Topology.State != catalog.TopologyOpen {
		return o, fmt.Errorf("%w: epoch %d is %s: open the writer on an open epoch", ErrInvalid, o.Topology.Epoch, o.Topology.State)
	}
	o.latency = newWriterLatency(o)
	o.witness = witness.Joined(o.Catalog, o.Classes)
	if o.Auto && (o.Shards != nil || o.Steal) {
		return o, fmt.Errorf("%w: Options.Auto cannot be combined with Shards or Steal", ErrInvalid)
	}
	if o.Exclusive && !o.Auto {
		return o, fmt.Errorf("%w: Options.Exclusive needs Auto", ErrInvalid)
	}
	if o.Shards == nil {
		for i := range o.Topology.Shards {
			o.Shards = append(o.Shards, segment.Shard(i))
		}
	}
	o.Shards = slices.Compact(slices.Sorted(slices.Values(o.Shards)))
	if n := len(o.Shards); n == 0 || uint32(o.Shards[n-1]) >= o.Topology.Shards {
		return o, fmt.Errorf("%w: shards %v of %d: each must be 0 to %d", ErrInvalid, o.Shards, o.Topology.Shards, int64(o.Topology.Shards)-1)
	}
	return o, nil
}

// route finds the shard of a stream.
func (w *Writer) route(ctx context.Context, stream string) (*shardLog, error) {
	if err := segment.CheckStream(stream); err != nil {
		return nil, err
	}
	shard := segment.ShardOf(stream, w.opts.Topology.Shards)
	if s, err := w.awaitShard(ctx, shard); s != nil || err != nil {
		return s, err
	}
	return nil, w.notOwner(ctx, stream, shard)
}

// notOwner is whose a shard is that is not served here. If the catalog does not answer, the
// owner stays unknown, and the message says so.
func (w *Writer) notOwner(ctx context.Context, stream string, shard segment.Shard) error {
	e := &NotOwnerError{Stream: stream, Shard: shard}
	row, err := w.opts.Catalog.Chain(ctx, segment.Chain{Epoch: w.opts.Topology.Epoch, Shard: shard})
	if err == nil && row.Owner != uuid.Nil {
		e.Owner = row.Address
	} else {
		e.Nobody = err == nil || errors.Is(err, catalog.ErrNotFound)
	}
	return e
}

// Append writes rows to a stream and returns when they are acknowledged as asked.
// Seqs of the rows are ignored; a zero Time becomes now. The rows' bytes are not
// kept after the return.
//
// Nothing was written: *NotOwnerError, *segment.NameError, ErrTooLarge,
// *BackpressureError, ErrInvalid, ErrClosed. Anything else (a fence, a lost lease,
// a poisoned log, the end of ctx) leaves it unknown whether the rows will be there.
func (w *Writer) Append(ctx context.Context, stream string, rows []segment.Row, ack Ack) (Result, error) {
	return w.AppendWith(ctx, stream, rows, AppendOptions{Ack: ack})
}

// Flush seals what is open and waits until every shard's rows are absorbed.
func (w *Writer) Flush(ctx context.Context) error {
	return w.each(func(s *shardLog) error {
		err := s.flush(ctx)
		if err == nil {
			err = s.auto.clearLocalIfPublished(ctx)
		}
		if err != nil && s.handover() != nil {
			// A handover removes the shard only after publishing its rows.
			if now, waitErr := w.awaitHandover(ctx, s.chain.Shard); waitErr == nil && now != s {
				return nil
			}
		}
		return err
	})
}

// Status of every shard, by number.
func (w *Writer) Status() []ShardStatus {
	out := make([]ShardStatus, 0)
	for _, s := range w.held() {
		st := s.status()
		st.DefaultAck = w.DefaultAck()
		out = append(out, st)
	}
	return out
}

// Ready is nil while every shard takes rows and may upload them, and what was set aside is within its cap
// (*QuarantineError).
func (w *Writer) Ready() error {
	return errors.Join(w.each((*shardLog).ready), w.quarantineRefusal(), w.stallRefusal(), w.mirrorRefusal(), w.auto.refusal(), w.auto.cutOff())
}

// Close ends the writer as on SIGTERM: no more appends, then seal, publish, absorb,
// release. It is bounded by ctx; what could not be published stays in the
// directories and is told as a *LeftError. The second Close does nothing.
func (w *Writer) Close(ctx context.Context) error {
	defer w.opts.witness.Withdraw()
	defer w.limits.mirror.ProveCleanStop(ctx)
	if w.Outage() != nil {
		w.opts.Logger.Warn("stopping while the database is unavailable; appends are refused, and the shutdown waits for the database")
	}
	if w.auto != nil {
		return w.auto.close(ctx)
	}
	w.stopLoops()
	return w.each(func(s *shardLog) error { return s.close(ctx) })
}

// stopLoops ends what is done beside serving, and may wait on a bucket that is away.
func (w *Writer) stopLoops() {
	w.end()
	for _, s := range w.held() {
		s.hydrator.cancel()
	}
	w.running.Wait()
}

// each runs f on all shards at once and joins the errors.
func (w *Writer) each(f func(*shardLog) error) error {
	held := w.held()
	errs := make([]error, len(held))
	var g errgroup.Group
	for i, s := range held {
		g.Go(func() error { errs[i] = f(s); return nil })
	}
	_ = g.Wait() // the functions return nil; their errors are in errs
	return errors.Join(errs...)
}
