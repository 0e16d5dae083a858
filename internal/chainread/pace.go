package chainread

import (
	"sync"
	"time"
)

const (
	// followPause is the longest time for which new rows are held, so that one delivery covers many commits.
	followPause = 20 * time.Millisecond
	// deliveryCost limits a process to 2,000 immediate deliveries per second, which take a few
	// percent of a core. Beyond that, each delivery covers several commits.
	deliveryCost = 500 * time.Microsecond
	// paceBurst is the cost that a process which was quiet may incur without a pause.
	paceBurst = 50 * time.Millisecond
	// maxPaceDebt is how long the pauses can outlast the load that caused them.
	maxPaceDebt = 5 * followPause
)

// Pace decides when new rows are passed on to followers and waiting pulls: at once while the
// process makes few deliveries, and at least every followPause however many it makes. All shards
// share it, so that their number does not multiply the cost. It is safe for concurrent use.
type Pace struct {
	mu     sync.Mutex
	paidAt time.Time // when the deliveries so far are within the rate
}

// Charge counts deliveries, each of which wakes one client's goroutine.
func (p *Pace) Charge(deliveries int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	debt := max(p.paidAt.Sub(now), -paceBurst) + time.Duration(deliveries)*deliveryCost
	p.paidAt = now.Add(min(debt, maxPaceDebt))
}

// Pause returns how long a source must hold new rows, given when it last passed any on.
func (p *Pace) Pause(last time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	return max(min(p.paidAt.Sub(now), last.Add(followPause).Sub(now)), 0)
}
