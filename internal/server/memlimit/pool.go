package memlimit

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// poolWait limits how long a large request waits, and so how long it keeps others out.
	poolWait = 5 * time.Second
	// poolBackoff follows a failed wait, so that retries cannot keep the pool closed.
	poolBackoff = 3 * poolWait
)

// Pool accounts for the memory of requests in flight. A request that does not fit is refused.
// Steady traffic could refuse a large one forever, so one request at a time that needs more than
// half of the pool waits for memory instead, and takes priority over all others.
type Pool struct {
	*semaphore.Weighted
	Size int64

	waiter   sync.Mutex // two waiters could each hold what the other needs
	nextWait time.Time  // guarded by waiter
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool { return &Pool{Weighted: semaphore.NewWeighted(size), Size: size} }

// charge caps what one request counts for. It can then exceed the pool, and neither waits for
// light traffic nor interrupts it.
func (p *Pool) charge(n int64) int64 { return min(n, p.Size-p.Size/8) }

// Grow raises a request's memory from held to total bytes, and reports whether it could.
func (p *Pool) Grow(held, total int64) bool {
	n := p.charge(total) - p.charge(held)
	return n == 0 || p.TryAcquire(n) || total > p.Size/2 && p.wait(n)
}

// Shrink lowers a request's memory from held to total bytes.
func (p *Pool) Shrink(held, total int64) { p.Release(p.charge(held) - p.charge(total)) }

func (p *Pool) wait(n int64) bool {
	if !p.waiter.TryLock() {
		return false
	}
	defer p.waiter.Unlock()
	if time.Now().Before(p.nextWait) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), poolWait)
	defer cancel()
	if p.Acquire(ctx, n) != nil {
		p.nextWait = time.Now().Add(poolBackoff)
		return false
	}
	return true
}
