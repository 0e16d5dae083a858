package memlimit

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/server/access"
)

// claimTime outlasts the pause before a refused client retries.
const claimTime = 3 * time.Second

// Pool divides the memory or the slots of requests in flight among callers. It is safe for concurrent use.
//
// Any caller may take what is free, so one that is alone gets everything. Nothing is taken away
// again, because a slow read or upload cannot be paused. Instead, a caller within its equal share draws on a
// reserve while the pool is full, and the callers above their share get no more until that is repaid.
// A caller leaves as much of the reserve as it holds, so several heavy ones do not lock out a light one.
type Pool struct {
	Size     int64
	reserve  int64
	resource access.Resource

	mu     sync.Mutex
	used   int64
	held   map[*access.Account]int64 // without zeros
	queues []*queue                  // of the callers that wait, by their last turn
	// A refusal within a caller's share limits the others to claimedShare until claimEnd, so that the retry fits.
	claimedShare int64
	claimEnd     time.Time

	large largeWaiter
}

// NewPool returns a pool of size bytes, with a reserve of half as much.
func NewPool(size int64) *Pool {
	return &Pool{Size: size, reserve: size / 2, resource: access.Memory, held: map[*access.Account]int64{}}
}

// NewSlots returns a pool of slots. Their memory is bounded separately, so the reserve is twice the size.
func NewSlots(size int64, of access.Resource) *Pool {
	return &Pool{Size: size, reserve: 2 * size, resource: of, held: map[*access.Account]int64{}}
}

// demand asks for n more units for a request that has own units already.
type demand struct {
	by     *access.Account
	own, n int64
}

// standing is how a demand relates to the pool at one moment.
type standing struct {
	held, after int64 // by the caller
	share       int64
	// entitled means that the caller stays within its share, or has no other request.
	entitled bool
	// light means that the caller holds so little that all such callers fit into half of the reserve.
	light bool
}

func (p *Pool) standingOf(d demand) standing {
	held, callers := p.held[d.by], int64(len(p.held))
	if held == 0 {
		callers++
	}
	s := standing{held: held, after: held + d.n, share: p.Size / callers}
	s.entitled = s.after <= s.share || held == d.own && s.after <= p.Size
	s.light = s.after*callers <= p.reserve/2
	return s
}

func (p *Pool) fits(d demand, s standing) bool {
	if p.used+d.n <= p.Size {
		return true
	}
	return s.entitled && p.used+d.n+min(s.after, p.reserve/2) <= p.Size+p.reserve
}

// mayOvertake reports whether a new demand goes before all that wait.
func (p *Pool) mayOvertake(d demand, s standing) bool {
	return !slices.ContainsFunc(p.queues, func(q *queue) bool {
		return q.by == d.by || !s.light && s.held >= p.heldBesidesHead(q)
	})
}

// claimed reports whether a demand would use what another caller was recently refused.
func (p *Pool) claimed(s standing) bool {
	if p.claimEnd.IsZero() {
		return false
	}
	if time.Now().After(p.claimEnd) {
		p.claimEnd = time.Time{}
		return false
	}
	return s.after > p.claimedShare
}

func (p *Pool) grant(d demand, s standing) {
	if d.n == 0 {
		return
	}
	p.used += d.n
	p.held[d.by] = s.after
	if p.used > p.Size {
		p.noteHeavyCallers()
	}
}

// noteHeavyCallers lets the status name those that get no more while the reserve is in use.
func (p *Pool) noteHeavyCallers() {
	share := max(p.Size/int64(len(p.held)), 1)
	for caller, held := range p.held {
		if held > share {
			caller.NoteLimited(p.resource)
		}
	}
}

// admits decides about a demand that does not wait.
func (p *Pool) admits(d demand, s standing) bool {
	onlyRequest := s.held == d.own
	return p.fits(d, s) && p.mayOvertake(d, s) && (onlyRequest || !p.claimed(s))
}

func (p *Pool) try(d demand) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.standingOf(d)
	if p.admits(d, s) {
		p.grant(d, s)
		return true
	}
	if othersHold := p.used > s.held; s.entitled && othersHold && !p.fits(d, s) {
		p.claimedShare, p.claimEnd = s.share, time.Now().Add(claimTime)
	}
	return false
}

// TryAcquire takes n units for a caller, unless it would have to wait.
func (p *Pool) TryAcquire(by *access.Account, n int64) bool { return p.try(demand{by: by, n: n}) }

// Admit takes one slot for a request, or counts its refusal.
func (p *Pool) Admit(by *access.Account) bool {
	ok := p.TryAcquire(by, 1)
	if !ok {
		by.CountRefusal(p.resource)
	}
	return ok
}

// Acquire waits for n units, which must not exceed Size. A caller's requests get them in order, and the
// caller that holds least goes first.
func (p *Pool) Acquire(ctx context.Context, by *access.Account, n int64) error {
	return p.acquire(ctx, demand{by: by, n: n})
}

// Release returns n units of a caller.
func (p *Pool) Release(by *access.Account, n int64) {
	if n == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.releaseLocked(by, n)
}

func (p *Pool) releaseLocked(by *access.Account, n int64) {
	p.used -= n
	switch left := p.held[by] - n; {
	case left < 0:
		panic("memlimit: a caller released more than it holds")
	case left == 0:
		delete(p.held, by)
	default:
		p.held[by] = left
	}
	p.wake()
}

// Light reports whether a caller would still hold little with n more units, or has only the request that holds own.
func (p *Pool) Light(by *access.Account, own, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.standingOf(demand{by, own, n})
	return s.light || s.held == own
}

// HasRoom reports whether a caller could take n units now.
func (p *Pool) HasRoom(by *access.Account, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := demand{by: by, n: n}
	return p.admits(d, p.standingOf(d))
}

// Used returns the units that all callers hold.
func (p *Pool) Used() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// HasWaiters reports whether an Acquire is blocked.
func (p *Pool) HasWaiters() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queues) > 0
}
