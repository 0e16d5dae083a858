package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/internal/state/mirror"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/witness"
	"github.com/strandline/strandline/localtier/wal"
)

const (
	// mirrorBusyPause is about the time for which an absorb locks a gate.
	mirrorBusyPause = time.Millisecond
	// mirrorCommitBytes bounds the memory of one commit. Further shards join the next one.
	mirrorCommitBytes = 16 << 20
	// mirrorWarnEvery keeps a lasting fault from flooding the log.
	mirrorWarnEvery = time.Minute
	// vacuumRecheck is how soon an idle writer stops reporting a transaction that has ended.
	vacuumRecheck = 5 * time.Second
)

// mirrorSender copies the unpublished bytes of all of a writer's shards to the catalog. One commit
// is in flight at a time, and whatever becomes durable meanwhile forms the next.
type mirrorSender struct {
	opts   Options
	budget *mirrorBudget
	held   atomic.Int64 // bytes of this writer's pieces
	keys   mirrorKeys
	ended  atomic.Bool // proveCleanStop has been called

	lastServer atomic.Pointer[lostcommits.Server] // see currentServer

	vacuumErr lastError // mirrortable.ErrVacuumBlocked, while that lasts
	pollErr   lastError // set while the witness's polls cannot reach the bucket

	mu      sync.Mutex // taken after progress.mu
	waiting []*shardLog
	wake    chan struct{} // capacity 1

	// The fields below belong to run.
	server            lostcommits.Server // the witness was checked in its session; zero if it has to be checked
	witnessedTimeline string             // on which this sender last advanced the witness
	warned            time.Time
	delayed           rate.Sometimes
	raw               []byte
	sealer            mirror.Sealer
	all               func() []*shardLog // the writer's shards
}

func newMirrorSender(o Options) *mirrorSender {
	m := &mirrorSender{
		opts: o, keys: mirrorKeys{opts: o}, wake: make(chan struct{}, 1),
		budget: newMirrorBudget(o.Config), delayed: rate.Sometimes{Interval: mirrorWarnEvery},
	}
	if o.unchecked {
		m.pollErr.set(witness.ErrUnchecked)
	}
	return m
}

func (m *mirrorSender) enqueue(shards ...*shardLog) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting = append(m.waiting, shards...)
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// take returns the waiting shards in order.
func (m *mirrorSender) take() []*shardLog {
	m.mu.Lock()
	defer m.mu.Unlock()
	shards := m.waiting
	m.waiting = nil
	slices.SortFunc(shards, func(a, b *shardLog) int { return cmp.Compare(a.chain.Shard, b.chain.Shard) })
	return shards
}

func (m *mirrorSender) run(ctx context.Context) {
	defer m.keys.wait()
	for failures := 0; ; {
		var recheck <-chan time.Time
		if m.vacuumErr.get() != nil {
			recheck = time.After(vacuumRecheck)
		}
		select {
		case <-m.wake:
		case <-recheck:
			m.checkVacuum(ctx)
			continue
		case <-ctx.Done():
			return
		}
		// Like the log's batch window, this makes a group independent of goroutine scheduling.
		if window := m.opts.Config.WAL.BatchWindow; window > 0 && !pause(ctx, min(window, time.Millisecond)) {
			return
		}
		shards := m.take()
		busy, err := m.send(ctx, shards)
		outdated := errors.Is(err, catalog.ErrSessionEnded) || errors.Is(err, mirrortable.ErrKeyRetired)
		delay := time.Duration(0)
		switch {
		case err == nil && busy:
			failures, delay = 0, mirrorBusyPause
		case err == nil:
			failures = 0
		case ctx.Err() != nil:
			return
		case failures == 0 && outdated:
			failures, err = 1, nil // send has dealt with the cause
		default:
			m.warn("cannot mirror rows; appends wait for the bucket until a retry succeeds", "error", err)
			cfg := m.opts.Config
			cfg.MaxBackoff = cfg.outageBackoff
			failures, delay = failures+1, backoff(cfg, failures, err)
		}
		for _, s := range shards {
			s.mirrorAttempted(err)
		}
		if delay > 0 && !pause(ctx, delay) {
			return
		}
	}
}

func (m *mirrorSender) warn(message, key string, cause error) {
	if now := m.opts.Now(); now.Sub(m.warned).Abs() >= mirrorWarnEvery {
		m.warned = now
		m.opts.Logger.Warn(message, key, cause)
	}
}

// mirrorAttempted queues the shard again if an append still waits for it.
func (s *shardLog) mirrorAttempted(err error) {
	s.changeMirror(func(m *shardMirror) {
		m.queued = s.gateOpen() && m.wanted >= max(m.sent.next, s.progress.row.NextSeq)
		if m.failed = err != nil && m.queued; m.queued {
			s.limits.mirror.enqueue(s)
		}
	})
}

// send makes one commit, and reports whether a shard has to try again shortly.
func (m *mirrorSender) send(ctx context.Context, shards []*shardLog) (busy bool, err error) {
	if len(shards) == 0 {
		return false, nil
	}
	if err := m.checkSession(ctx, shards); err != nil {
		return false, err
	}
	key, err := m.keys.current(ctx)
	if err != nil {
		return false, err
	}
	m.checkVacuum(ctx)
	pieces, senders := m.collect(shards, key)
	if len(pieces) == 0 {
		return true, nil // rows that are still wanted are in a segment that is being sealed
	}
	if delay := time.Until(m.budget.sendAt); delay > 0 {
		m.delayed.Do(func() { m.opts.Logger.Warn("delaying mirrored appends", "reason", m.budget.errLimit) })
		if !pause(ctx, delay) {
			return false, context.Cause(ctx)
		}
	}
	m.keys.uses.sending(key.ID, pieces, senders)
	outcomes, err := m.opts.mirror.Append(catalog.Within(ctx, m.server.Session), pieces)
	switch {
	case errors.Is(err, catalog.ErrSessionEnded):
		m.server = lostcommits.Server{}
	case errors.Is(err, mirrortable.ErrKeyRetired):
		m.keys.discard(key)
	}
	if err != nil {
		return false, err
	}
	// A crash here leaves rows that a successor publishes, although nobody was told of them.
	for i := range pieces {
		s := senders[i]
		switch outcomes[s.chain] {
		case mirrortable.Stored:
			if s.saveReceipt(ctx, mirrorReceipt{pieces[i].Next, m.server.Session}) {
				s.mirrored(&pieces[i])
			} else {
				s.suspendMirror(pieces[i].ID)
			}
		case mirrortable.Closed:
			// The publisher finds out why: the chain has a new owner, or the mirror is new or draining.
			s.suspendMirror(pieces[i].ID)
		case mirrortable.Busy:
			busy = true
		}
	}
	return busy, nil
}

// collect returns the shards' unsent pieces, and the shard of each.
func (m *mirrorSender) collect(shards []*shardLog, key *mirror.Key) (pieces []mirrortable.Piece, senders []*shardLog) {
	var total int64
	for _, s := range shards {
		if total >= mirrorCommitBytes {
			break
		}
		spans, size := s.unmirrored()
		if len(spans) == 0 && s.wal.Err() != nil {
			s.suspendMirror(wal.NoFloor)
		}
		collected := len(senders) > 0 && senders[len(senders)-1].chain == s.chain
		if len(spans) == 0 || collected {
			continue
		}
		err := m.admit(total, size)
		var cut []mirrortable.Piece
		if err == nil {
			cut, err = m.cutPieces(s, spans, key)
		}
		if err != nil {
			m.warn("a shard cannot mirror its rows; appends wait for the bucket", "reason", fmt.Errorf("chain %s: %w", s.chain, err))
			s.suspendMirror(spans[len(spans)-1].ID)
			continue
		}
		total += size
		pieces, senders = append(pieces, cut...), append(senders, slices.Repeat([]*shardLog{s}, len(cut))...)
	}
	return pieces, senders
}

// admit protects the database from more than it can take. collected bytes precede these in the commit.
func (m *mirrorSender) admit(collected, size int64) error {
	switch cfg := &m.opts.Config; {
	case m.vacuumErr.get() != nil:
		return m.vacuumErr.get()
	case m.budget.overloaded(time.Now()):
		return m.budget.errLimit
	case size > mirror.MaxPieceBytes:
		m.budget.refuse(time.Now())
		return fmt.Errorf("it has %d bytes to send, and the limit is %d", size, mirror.MaxPieceBytes)
	case m.held.Load()+collected+size > cfg.MirrorMax:
		return fmt.Errorf("the writer's unpublished rows would exceed --mirror-max (%d bytes)", cfg.MirrorMax)
	}
	return nil
}

func (m *mirrorSender) checkVacuum(ctx context.Context) {
	err := m.opts.mirror.CheckVacuum(ctx, m.opts.Config.MirrorMax)
	if err == nil || errors.Is(err, mirrortable.ErrVacuumBlocked) {
		m.vacuumErr.set(err)
	} else if ctx.Err() == nil {
		m.warn("cannot check whether a long transaction makes the mirror table grow", "error", err)
	}
}

// checkSession makes sure that the database has lost no takeover. After a restart or failover it
// may also have lost pieces, so each shard starts again from its first unabsorbed byte.
func (m *mirrorSender) checkSession(ctx context.Context, shards []*shardLog) error {
	if m.server.Session == "" {
		server, err := m.verifiedServer(ctx)
		if err != nil {
			stopAllIfStale(ctx, shards, err)
			return fmt.Errorf("check the catalog: %w", err)
		}
		m.server = server
	}
	err := m.enterSession(ctx, shards)
	if err != nil {
		m.server = lostcommits.Server{}
	}
	return err
}

// enterSession prepares the shards that have not sent pieces in the verified session yet. It does not
// rely on package lostcommits, because a running writer can check.
func (m *mirrorSender) enterSession(ctx context.Context, shards []*shardLog) error {
	session := m.server.Session
	bound := catalog.Within(ctx, session)
	if err := m.witnessMarks(bound, shards); err != nil {
		return err
	}
	if err := m.witnessTimeline(bound, shards); err != nil {
		return err
	}
	for _, s := range shards {
		if s.mirrorSession == session {
			continue
		}
		if err := s.reportLostPieces(ctx, session); err != nil {
			return err
		}
		if s.mirrorSession == "" {
			s.openReceipt(ctx)
		} else {
			s.changeMirror(func(m *shardMirror) { m.sent = mirrorEnd{} })
			if err := s.lookAgain(bound); isFatal(err) {
				s.stopAndTell(ctx, err)
			} else if err != nil {
				return err
			}
		}
		s.mirrorSession = session
	}
	return nil
}

// verifiedServer returns the database server, and fails unless the witness passes within its session.
func (m *mirrorSender) verifiedServer(ctx context.Context) (lostcommits.Server, error) {
	server, err := m.currentServer(ctx)
	if err != nil {
		return server, err
	}
	return server, m.opts.witness.Check(catalog.Within(ctx, server.Session))
}

func stopAllIfStale(ctx context.Context, shards []*shardLog, err error) {
	for _, s := range shards {
		if witness.IsStale(err) && s.stoppedBy() == nil {
			s.stopAndTell(ctx, err)
		}
	}
}
