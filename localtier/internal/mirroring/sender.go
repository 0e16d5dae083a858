package mirroring

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
)

const (
	// mirrorBusyPause is about the time for which an absorb locks a gate.
	mirrorBusyPause = time.Millisecond
	// mirrorWarnEvery keeps a lasting fault from flooding the log.
	mirrorWarnEvery = time.Minute
	// VacuumRecheck is how soon an idle writer stops reporting a transaction that has ended.
	VacuumRecheck = 5 * time.Second
)

// SenderOptions are a Sender's dependencies and limits.
type SenderOptions struct {
	Catalog    catalog.Catalog
	Table      mirrortable.Store
	Classes    objstore.Classes
	Witness    *witness.Witness
	Heartbeats *lostcommits.Heartbeats
	Logger     *slog.Logger
	Now        func() time.Time
	NewKeyID   func() mirrortable.KeyID
	Backoff    func(tries int, failed error) time.Duration

	Rate        int64         // the most bytes per second
	MaxBytes    int64         // of unpublished pieces
	MaxDelay    time.Duration // of a shard's commit at the limit
	BatchWindow time.Duration // of the shards' logs
}

// Sender copies the unpublished bytes of all of a writer's shards to the catalog. One commit
// is in flight at a time, and whatever is written meanwhile forms the next.
type Sender struct {
	SenderOptions
	budget *mirrorBudget
	held   atomic.Int64 // bytes of this writer's pieces
	keys   mirrorKeys
	ended  atomic.Bool // ProveCleanStop has been called

	lastServer atomic.Pointer[lostcommits.Server] // see CurrentServer

	created time.Time
	sending atomic.Int64 // when the attempt in flight began, as a duration since created; 0 if there is none

	vacuumErr lastError // mirrortable.ErrVacuumBlocked, while that lasts
	pollErr   lastError // set while the witness's polls cannot reach the bucket

	mu      sync.Mutex // taken after a shard's progress lock
	waiting []*Mirror
	wake    chan struct{} // capacity 1

	// The fields below belong to Run.
	server            lostcommits.Server // the witness was checked in its session; zero if it has to be checked
	witnessedTimeline string             // on which this sender last advanced the witness
	warned            time.Time
	delayed           rate.Sometimes
	raw               []byte
	sealer            mirror.Sealer
	all               func() []*Mirror // the writer's shards
}

// NewSender returns a Sender, which sends nothing until Run is called.
func NewSender(o SenderOptions) *Sender {
	return &Sender{
		SenderOptions: o, keys: mirrorKeys{opts: o}, wake: make(chan struct{}, 1), created: time.Now(),
		budget: newMirrorBudget(o.Rate, o.MaxDelay), delayed: rate.Sometimes{Interval: mirrorWarnEvery},
	}
}

func (m *Sender) enqueue(shards ...*Mirror) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting = append(m.waiting, shards...)
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// take returns the waiting shards in order.
func (m *Sender) take() []*Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	shards := m.waiting
	m.waiting = nil
	slices.SortFunc(shards, func(a, b *Mirror) int { return cmp.Compare(a.Chain.Shard, b.Chain.Shard) })
	return shards
}

// Run sends pieces until ctx ends. all lists the writer's current shards.
func (m *Sender) Run(ctx context.Context, all func() []*Mirror) {
	m.all = all
	defer m.keys.wait()
	for failures := 0; ; {
		var recheck <-chan time.Time
		if m.vacuumErr.get() != nil {
			recheck = time.After(VacuumRecheck)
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
		if window := m.BatchWindow; window > 0 && wakeup.Sleep(ctx, min(window, time.Millisecond)) != nil {
			return
		}
		shards := m.due(m.take())
		m.sending.Store(int64(max(time.Since(m.created), 1)))
		busy, err := m.send(ctx, shards)
		m.sending.Store(0)
		outdated := errors.Is(err, catalog.ErrSessionEnded) || errors.Is(err, catalog.ErrMirrorKeyRetired)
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
			failures, delay = failures+1, m.Backoff(failures, err)
		}
		for _, s := range shards {
			s.attempted(err)
		}
		if delay > 0 && wakeup.Sleep(ctx, delay) != nil {
			return
		}
	}
}

func (m *Sender) warn(message, key string, cause error) {
	if now := m.Now(); now.Sub(m.warned).Abs() >= mirrorWarnEvery {
		m.warned = now
		m.Logger.Warn(message, key, cause)
	}
}

// attempted queues the shard again if an append still waits for it.
func (m *Mirror) attempted(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	wantsRow := m.wanted >= max(m.sent.next, m.progress().NextSeq)
	m.queued = m.gateOpen() && (wantsRow || m.wantsFrame())
	m.failed = err != nil && m.queued
	if m.queued {
		m.sender.enqueue(m)
	}
	if m.failed {
		m.notify()
	}
}

// send makes one commit, and reports whether a shard has to try again shortly.
func (m *Sender) send(ctx context.Context, shards []*Mirror) (busy bool, err error) {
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
	m.keys.uses.sending(key.ID, pieces, senders)
	outcomes, err := m.commit(catalog.Within(ctx, m.server.Session), pieces, senders[0].Delays())
	switch {
	case errors.Is(err, catalog.ErrSessionEnded):
		m.server = lostcommits.Server{}
	case errors.Is(err, catalog.ErrMirrorKeyRetired):
		m.keys.discard(key)
	}
	if err != nil {
		return false, err
	}
	// A crash here leaves rows that a successor publishes, although nobody was told of them.
	for i := range pieces {
		s := senders[i]
		switch outcomes[s.Chain] {
		case mirrortable.Stored:
			if s.receipts.save(ctx, Receipt{pieces[i].Next, m.server.Session}) {
				s.mirrored(&pieces[i])
				m.makeSpace(s, pieces[i].ID)
			} else {
				s.Suspend(pieces[i].ID)
			}
		case mirrortable.Closed:
			// The publisher finds out why: the chain has a new owner, or the mirror is new or draining.
			s.Suspend(pieces[i].ID)
		case mirrortable.Busy:
			busy = true
		}
	}
	return busy, nil
}

func (m *Sender) checkVacuum(ctx context.Context) {
	err := m.Table.CheckVacuum(ctx, m.MaxBytes)
	if err == nil || errors.Is(err, mirrortable.ErrVacuumBlocked) {
		m.vacuumErr.set(err)
	} else if ctx.Err() == nil {
		m.warn("cannot check whether a long transaction makes the mirror table grow", "error", err)
	}
}
