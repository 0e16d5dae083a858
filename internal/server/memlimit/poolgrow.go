package memlimit

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/server/access"
)

const (
	// poolWait limits how long a large request waits, and so how long it keeps others out.
	poolWait = 5 * time.Second
	// poolBackoff follows a failed wait, so that retries cannot keep the pool closed.
	poolBackoff = 3 * poolWait
)

// largeWaiter lets one request at a time wait in Grow. Two could each hold what the other needs.
type largeWaiter struct {
	mu       sync.Mutex
	nextWait time.Time
}

// charge caps what one request counts for. It can then exceed the pool, and neither waits for
// light traffic nor interrupts it.
func (p *Pool) charge(n int64) int64 { return min(n, p.Size-p.Size/8) }

// Grow raises a request's memory from held to total bytes, or counts its refusal. Steady traffic could refuse
// a large request forever, so one that needs more than half of the pool waits for memory instead.
func (p *Pool) Grow(by *access.Account, held, total int64) bool {
	d := demand{by: by, own: p.charge(held), n: p.charge(total) - p.charge(held)}
	if d.n == 0 || p.try(d) || total > p.Size/2 && p.waitAsLarge(d) {
		return true
	}
	by.CountRefusal(p.resource)
	return false
}

// Shrink lowers a request's memory from held to total bytes.
func (p *Pool) Shrink(by *access.Account, held, total int64) {
	p.Release(by, p.charge(held)-p.charge(total))
}

func (p *Pool) waitAsLarge(d demand) bool {
	if !p.large.mu.TryLock() {
		return false
	}
	defer p.large.mu.Unlock()
	if time.Now().Before(p.large.nextWait) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), poolWait)
	defer cancel()
	if p.acquire(ctx, d) != nil {
		p.large.nextWait = time.Now().Add(poolBackoff)
		return false
	}
	return true
}
