package localtier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

const (
	// fastRound is the polling interval during a handover, and part of its pause.
	fastRound = 100 * time.Millisecond
	// catalogTimeout and probeTimeout keep a hung request from looking like a dead writer.
	catalogTimeout = 5 * time.Second
	probeTimeout   = 2500 * time.Millisecond
	// stableAfter keeps shards away from a writer in a crash loop.
	stableAfter = 2 * time.Second
	// coolDown is how long a writer stays out of rebalancing after a failed move.
	coolDown = 30 * time.Second
	// successorWait is how long a draining writer waits for a successor to respond.
	successorWait = 5 * time.Second
)

// rounds is the state that only the assigner's loop touches.
type rounds struct {
	planner assign.Planner
	plan    assign.Plan
	self    assign.Member
	disk    *freeDisk

	pace        assign.Pace
	bucketTimer bucketTimer

	beat          []byte // the last heartbeat
	beatAt        time.Time
	probedAt      time.Time
	countedAt     time.Time // of self.Quarantined
	bucketErr     error
	probed        chan error // delivers the next bucketErr; nil unless a probe is running
	lostBucket    bool       // work has waited for the bucket since bucketErr was set
	hadShards     bool       // in the previous round
	taking        unchanged[int]
	stableAt      time.Time
	receiveUntil  time.Time
	giveUpDrainAt time.Time
	drainedAt     time.Time // when the drain began
	probing       bool      // a probe may yet find a successor for the drain
	serving, gone bool      // started and left have been signalled

	jobCtx   context.Context
	jobs     sync.WaitGroup
	results  chan jobResult
	busy     map[segment.Shard]jobKind
	failures map[jobKey]failure
	tidied   map[segment.Shard]segment.Term // the term in which the shard's leftovers were last checked
}

func newRounds(o Options) rounds {
	return rounds{
		self:    assign.Member{Address: o.Address, Epoch: o.Topology.Epoch, Lock: lockID(o), Exclusive: o.Exclusive},
		disk:    &freeDisk{dir: o.Dir, least: o.Config.MinFreeDisk, now: o.Now},
		results: make(chan jobResult, o.Topology.Shards), // one job per shard at a time
		busy:    map[segment.Shard]jobKind{}, failures: map[jobKey]failure{}, tidied: map[segment.Shard]segment.Term{},
	}
}

func (a *assigner) run(ctx context.Context) {
	a.self.ID, a.self.Run = a.id, a.prober.Run
	for failing := false; ; {
		err := a.round(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil && !failing && a.serving {
			a.w.opts.Logger.Warn("shard assignment is paused; no shard moves until this is resolved", "error", err)
		}
		failing = err != nil
		a.signal(err)
		wait := a.self.Interval()
		if !failing && a.expectsMoves() {
			wait = fastRound
		}
		select {
		case <-ctx.Done():
			return
		case <-a.leave:
			a.self.Draining, a.drainedAt, a.giveUpDrainAt = true, time.Now(), time.Now().Add(successorWait+a.self.Slack)
		case <-time.After(wait - a.w.opts.Config.jitter(wait/10)):
		}
	}
}

// expectsMoves reports whether a start, a handover or a shutdown is waiting for the next round.
func (a *assigner) expectsMoves() bool {
	inHandover := a.self.Offering || a.self.Receiving
	return !a.serving || inHandover || a.leaving()
}

// leaving reports whether Leave is waiting for the writer's shards to be handed over.
func (a *assigner) leaving() bool { return a.self.Draining && !a.gone }

// signal releases Open and Leave once their moves are complete or cannot be made.
func (a *assigner) signal(err error) {
	moving := a.running(jobTake)+a.running(jobGive) > 0
	if !a.serving {
		a.signalStart(err)
	}
	if moving && err == nil {
		a.giveUpDrainAt = time.Now().Add(successorWait + a.self.Slack)
		return
	}
	if !a.leaving() {
		return
	}
	mayFindSuccessor := a.self.Offering || a.probing
	if !mayFindSuccessor || time.Now().After(a.giveUpDrainAt) {
		a.gone = true
		close(a.left)
	}
}

func (a *assigner) signalStart(err error) {
	if err == nil && len(a.busy) > 0 {
		return
	}
	if err = errors.Join(err, a.refusal()); err == nil && a.self.Exclusive {
		var complete bool
		if complete, err = a.acquiredAll(); !complete && err == nil {
			return
		}
	}
	a.serving, a.stableAt = true, later(a.stableAt, time.Now().Add(stableAfter))
	a.started <- err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// round sends a heartbeat, reads the catalog and starts the jobs that follow from it.
func (a *assigner) round(ctx context.Context) error {
	a.collect() // before the read, so that the view includes what finished jobs did
	a.probe(ctx)
	if a.bucketErr != nil {
		a.planner.NoteBucketFailure()
	}
	a.probing = false
	dirs, dirErr := a.idleDirs()
	a.judgeSelf(dirErr)
	a.countQuarantined()
	began, hadSlack := time.Now(), a.self.Slack > 0
	view, err := a.renewTrust(ctx)
	a.notePace(began, err)
	if err != nil {
		a.planner.NoteCatalogFailure(time.Now())
		return err
	}
	if !hadSlack && a.self.Slack > 0 {
		a.maintain(view) // requests need the slack in the claims too, so update them during the next heartbeat
	}
	a.timeBucket(ctx, view)
	a.noteView(view)
	a.probePeers(ctx, view)
	if count := a.prober.Partitions; count != nil {
		view.Weights = count(a.w.opts.Topology.Shards)
		a.self.Weights = view.Weights.Digest()
	}
	resumable := a.resumable(view, dirs)
	if a.bucketErr != nil && len(resumable) == 0 {
		a.self.Offering = false
		if !a.serving && isUnchecked(a.bucketErr) {
			return nil
		}
		return a.bucketErr
	}
	if a.planner.Observe(view, time.Now()) {
		a.stableAt = later(a.stableAt, time.Now().Add(assign.DeadAfter))
	}
	if a.plan = a.planner.Plan(view, a.self, dirs); a.plan.Offered {
		a.receiveUntil = time.Now().Add(assign.Heartbeat)
	}
	a.noteProbation()
	a.noteLagging()
	a.members.Store(int64(a.plan.Members))
	a.waiting.Store(int64(a.plan.Waiting))
	if a.bucketErr != nil {
		a.plan.Take, a.plan.Give = slices.DeleteFunc(a.plan.Take, func(s *assign.Shard) bool { return !resumable[s.Row.Shard] }), nil
		a.startMoves(view)
		return nil
	}
	a.startMoves(view)
	a.startTidying(view, dirs)
	if len(a.plan.Delete) > 0 {
		ctx, cancel := context.WithTimeout(ctx, a.catalogLimit())
		defer cancel()
		_ = a.update(ctx, a.plan.Delete...) // all writers try this in every round
	}
	a.self.Receiving = a.serving && time.Now().Before(a.receiveUntil) && !a.self.Draining
	return nil
}

// renewTrust sends a heartbeat and then checks the claims. Each has its own time limit, so that the
// first round after a slowdown can finish.
func (a *assigner) renewTrust(ctx context.Context) (*assign.View, error) {
	if err := latency.Within(ctx, a.catalogLimit(), a.heartbeat); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.catalogLimit())
	defer cancel()
	view, err := assign.Read(ctx, a.chains, a.self.Epoch)
	if err != nil {
		return nil, err
	}
	a.maintain(view)
	if a.showsAllHeld(view) {
		a.trust.renew(a.beatAt)
	}
	return view, nil
}

// probePeers updates which members this writer can reach, and logs each that stays unreachable.
func (a *assigner) probePeers(ctx context.Context, v *assign.View) {
	unreached, pending := a.prober.Update(ctx, v, a.id, a.drainedAt)
	for _, m := range a.prober.NewlyMisconfigured(v) {
		a.w.opts.Logger.Warn("cannot reach another writer, so it gets no shards; check its --advertise", "address", m.Address, "error", unreached[m.ID])
	}
	a.self.Unreached, a.probing = unreached, pending && len(a.w.held()) > 0
}

// noteProbation publishes which members keep failing, and logs each new one.
func (a *assigner) noteProbation() {
	for _, address := range a.plan.Probation {
		if !slices.Contains(a.self.Probation, address) {
			a.w.opts.Logger.Warn("a writer keeps failing, so it must stay healthy for a while before it gets shards; check its log", "address", address)
		}
	}
	a.self.Probation = a.plan.Probation
}

// heartbeat updates the member record if it has changed or is due.
func (a *assigner) heartbeat(ctx context.Context) error {
	// Release 0.6.0 does not know Exclusive, and would hand shards to such a member once it is Stable.
	a.self.Stable, a.self.Failed = a.serving && !a.self.Exclusive && time.Now().After(a.stableAt), nil
	for key := range a.failures {
		if key.kind == jobTake && a.backingOff(key) {
			a.self.Failed = append(a.self.Failed, key.shard)
		}
	}
	slices.Sort(a.self.Failed)
	if a.w.opts.witness.MinAck() != "" {
		a.trust.quick.Store(true) // before the others can rely on it
		a.self.Quick = true
	}
	put := a.self.Put()
	if bytes.Equal(put.Value, a.beat) && time.Since(a.beatAt) < a.self.Interval()-fastRound {
		return nil
	}
	a.self.Latency = a.w.opts.latency.report() // only now, so that a new measurement causes no heartbeat
	put = a.self.Put()
	a.beat = nil
	sent := time.Now()
	call := a.w.opts.latency.calls.Begin(0)
	err := a.limits.contact.write(func() error { return a.limits.heartbeats.Send(ctx, put) })
	call.End(catalogResponded(err))
	if err != nil {
		return fmt.Errorf("send the writer's heartbeat: %w", err)
	}
	a.beat, a.beatAt = put.Value, sent
	return nil
}

// keepAlive sends heartbeats after halt, so that a writer that is publishing the end of its epoch
// is not taken for dead.
func (a *assigner) keepAlive(ctx context.Context) (stop func()) {
	if a == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var beating sync.WaitGroup
	beating.Go(func() {
		interval := func(wakeup.Outcome) time.Duration { return a.self.Interval() - a.w.opts.Config.jitter(fastRound) }
		wakeup.Poll{Pause: interval}.Repeat(ctx, func() {
			_ = latency.Within(ctx, a.catalogLimit(), a.heartbeat) // the next one is the retry
		})
	})
	return func() { cancel(); beating.Wait() }
}
