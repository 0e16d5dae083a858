package localtier

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// At the end of an epoch, its writers refuse appends, publish their rows and release their chains.
// The command then closes each chain, and nothing is appended to it again.

// CloseChain ends a chain: takes it over, absorbs all that stands, fences it with the
// closed flag and absorbs that. A chain that is closed already is returned as it is, so it
// may be run again after any error and any crash. It needs no directory, and leaves none.
//
// A living owner's chain is taken only with o.Steal (else ErrHeld): what that owner
// acknowledged as local and did not publish ends in its quarantine. One that looks at
// its topology lets go by itself while the epoch is closing. With o.Auto, the chain of an
// automatic writer is also taken if that writer has acknowledged no local rows.
func CloseChain(ctx context.Context, o Options, shard segment.Shard) (catalog.ChainRow, error) {
	preempt := o.Auto && !o.Steal
	s, err := newShardWithoutDir(ctx, o, shard)
	if err != nil {
		return catalog.ChainRow{}, err
	}
	row, err := s.closeChain(ctx, preempt)
	if err == nil {
		s.term = row.Term + 1 // the chain may have been closed by an earlier run
		_, err = s.mirrorMark.RetireEarlier(ctx, false)
	}
	if err == nil {
		err = s.localMark.ReportStranded(ctx)
	}
	if err == nil {
		err = formatlevel.ApplyForcedDeletes(ctx, s.catalog, s.witness, &formatlevel.Owner{Chain: s.chain, Term: s.term})
	}
	if err != nil {
		return row, &ShardError{Chain: s.chain, Dir: "", Doing: "close the chain", Err: err}
	}
	return row, nil
}

// newShardWithoutDir returns a shard that can take its chain over, but cannot serve it.
func newShardWithoutDir(ctx context.Context, o Options, shard segment.Shard) (*shardLog, error) {
	o.Shards, o.Auto = []segment.Shard{shard}, false
	if o.Dir == "" {
		o.Dir = "no directory" // named in errors only
	}
	state := o.Topology.State
	o.Topology.State = catalog.TopologyOpen
	o, err := o.complete()
	o.Topology.State = state
	if err != nil {
		return nil, err
	}
	set, err := o.Classes.Set(string(o.Topology.Class))
	if err != nil {
		return nil, err
	}
	o.mirror = o.Catalog.Mirror()
	s := newShard(o, absorb.Bucket{Set: set, Class: o.Topology.Class}, shard, newLimits(o))
	s.owner = o.newID("owner of " + s.chain.String()) // of this act: nothing resumes it
	return s, nil
}

// newID returns a random ID, unless the configuration supplies the IDs.
func (o Options) newID(purpose string) segment.UUID {
	if named := o.Config.WAL.NewUUID; named != nil {
		return named(purpose)
	}
	return uuid.New()
}

func (s *shardLog) closeChain(ctx context.Context, preempt bool) (catalog.ChainRow, error) {
	var row catalog.ChainRow
	if err := s.witness.Check(ctx); err != nil {
		return row, err
	}
	err := errSetAside
	for range takeAttempts {
		if !movedOn(err) && !errors.Is(err, errSetAside) {
			break
		}
		if row, err = s.look(ctx); err != nil || row.Closed {
			return row, err
		}
		if preempt {
			if s.steal, err = s.preempt(ctx, row); err != nil {
				return row, err
			}
		}
		row, err = s.acquireTerm(ctx, row, false)
	}
	if err != nil {
		return row, err
	}
	// A crash from here on leaves a chain without a writer: run it again, with steal, or
	// after the lease's end.
	if err := s.catalog.Audit(ctx, "close", s.chain.String(), fmt.Sprintf("term %d closes the chain", s.term)); err != nil {
		return row, fmt.Errorf("record the closing: %w", err)
	}
	return s.takeOver(ctx, row, true)
}

// Over is closed once the writer's epoch takes no more rows and all of it that could be
// published is, or belongs to another by now: close this writer, and open the next
// epoch's. Status tells what is left.
func (w *Writer) Over() <-chan struct{} { return w.over }

// watchLoop looks whether the epoch goes on.
func (w *Writer) watchLoop(ctx context.Context) {
	poll := wakeup.Poll{Every: w.opts.Config.TopologyEvery, Logger: w.opts.Logger, Warning: "cannot read the topology; retrying"}
	poll.Run(ctx, func(ctx context.Context) error {
		call := w.opts.latency.calls.Begin(0)
		t, err := w.topology(ctx)
		call.End(catalogResponded(err))
		if err != nil || t.State == catalog.TopologyOpen {
			return err
		}
		w.finishEpoch(ctx, t.State)
		return wakeup.ErrStop
	})
}

// finishEpoch refuses rows, and gives each chain back once all of it is absorbed.
func (w *Writer) finishEpoch(ctx context.Context, state catalog.TopologyState) {
	w.auto.halt(ctx)
	stopHeartbeats := w.auto.keepAlive(ctx)
	var all sync.WaitGroup
	for _, s := range w.held() {
		all.Go(func() {
			s.refuseEpoch(&EpochError{Epoch: w.opts.Topology.Epoch, State: state, RetryAfter: retryPublish})
			s.letEpochGo(ctx)
		})
	}
	all.Wait()
	stopHeartbeats()
	if ctx.Err() == nil {
		close(w.over)
	}
}

// refuseEpoch ends appends: what was numbered before is sealed by the flush that follows,
// and nothing is numbered behind it.
func (s *shardLog) refuseEpoch(why *EpochError) {
	s.sequencer.shut(why)
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch = why
	p.broadcast()
}

// letEpochGo publishes what is here and releases the lease, until that worked, the shard
// stopped, or ctx ends (a Close goes on from there).
func (s *shardLog) letEpochGo(ctx context.Context) {
	for tries := 0; ; tries++ {
		err := s.flush(ctx)
		if left, _ := s.unpublished(); err == nil && left == 0 {
			break
		}
		if ctx.Err() != nil || s.StoppedBy() != nil {
			return
		}
		if err != nil {
			s.NoteFailure("publish the end of the epoch", err)
		}
		if !pause(ctx, backoff(s.cfg, tries, err)) {
			return
		}
	}
	s.closed.Do(func() {
		// A Close that comes now waits for this one call.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.LeaseTime)
		defer cancel()
		s.closeBy = s.leave(ctx, nil)
	})
	s.log.Info("chain released at the end of its epoch", "chain", s.chain.String(), "error", s.closeBy)
}

// reconcileEnded sets aside, under dir, what chains of other epochs left that have ended
// meanwhile. Only a start after a rebuild waits on it. What does not work now is told, and tried
// again by the next start.
func reconcileEnded(ctx context.Context, o Options) {
	fsys := o.fs()
	names, err := fsys.ReadDir(o.Dir)
	if err != nil {
		o.Logger.Warn("cannot list directories of closed epochs", "dir", o.Dir, "error", err)
		return
	}
	for _, name := range names {
		chain, ok := parseChain(name)
		if !ok || chain.Epoch == o.Topology.Epoch || ctx.Err() != nil {
			continue
		}
		if err := reconcileOne(ctx, o, chain); err != nil && !errors.Is(err, ErrChainClosed) {
			o.Logger.Warn("leaving a directory of another epoch in place", "dir", filepath.Join(o.Dir, name), "error", err)
		}
	}
	judgeOthers(ctx, o)
}

// hasRebuiltDirs reports whether o.Dir may have shard directories of an epoch that a rebuild closed.
func hasRebuiltDirs(ctx context.Context, o Options) bool {
	names, _ := o.fs().ReadDir(o.Dir) // reconcileEnded reports a failure
	seen := map[segment.Epoch]bool{o.Topology.Epoch: true}
	for _, name := range names {
		if chain, ok := parseChain(name); ok && !seen[chain.Epoch] {
			seen[chain.Epoch] = true
			if row, err := o.Catalog.Chain(ctx, chain); err != nil || row.Rebuilt() {
				return true
			}
		}
	}
	return false
}

// judgeOthers judges what lies in quarantine of chains that this writer does not serve:
// their own start was cut before it could, and there may never be another.
func judgeOthers(ctx context.Context, o Options) {
	entries, err := aside(o.fs(), o.Dir)
	if err != nil {
		o.Logger.Warn("cannot list the quarantine", "dir", o.Dir, "error", err)
		return
	}
	done := make(map[segment.Chain]bool)
	for _, q := range entries {
		mine := q.Chain.Epoch == o.Topology.Epoch && slices.Contains(o.Shards, q.Chain.Shard)
		if mine || done[q.Chain] || ctx.Err() != nil {
			continue
		}
		done[q.Chain] = true
		other := o
		other.Topology.Epoch = q.Chain.Epoch
		if err := newShard(other, absorb.Bucket{}, q.Chain.Shard, newLimits(other)).quarantine.judgeAside(ctx); err != nil {
			o.Logger.Warn("cannot compare quarantined rows with the log", "chain", q.Chain.String(), "error", err)
		}
	}
}

func reconcileOne(ctx context.Context, o Options, chain segment.Chain) error {
	row, err := o.Catalog.Chain(ctx, chain)
	if err != nil || !row.Closed {
		return err
	}
	o.Topology = catalog.Topology{Epoch: chain.Epoch}
	s := newShard(o, absorb.Bucket{}, chain.Shard, newLimits(o))
	if err := s.recover(ctx); err != nil {
		var locked *wal.LockedError
		if errors.As(err, &locked) {
			return nil // its writer still ends
		}
		return s.tellDamage(ctx, err)
	}
	return errors.Join(s.leaveClosed(ctx, row), s.closeLog())
}
