//go:build unix

package cluster

import (
	"sync"
	"time"
)

// pause is the time between two records of a partition at one stage.
type pause struct {
	window
	stage     stage
	partition int
}

// allowance is added to every limit on a stage's pauses. Even a calm run waits for aborted transactions.
func (s stage) allowance() time.Duration {
	if s == copied {
		return 5 * time.Second
	}
	return 0
}

func (w window) length() time.Duration { return w.to.Sub(w.from) }

// periods is a set of times, such as those of outages. It is safe for concurrent use.
type periods struct {
	mu      sync.Mutex
	windows []window // ordered by start; one that continues has no end
}

func (p *periods) begin() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := len(p.windows)
	p.windows = append(p.windows, window{from: time.Now()})
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.windows[i].to = time.Now()
	}
}

// cover returns how much of w is in the set. Overlapping periods count once.
func (p *periods) cover(w window) (total time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, part := range p.windows {
		if part.to.IsZero() || part.to.After(w.to) {
			part.to = w.to
		}
		if part.from.Before(w.from) {
			part.from = w.from
		}
		if part.length() > 0 {
			total += part.length()
			w.from = part.to
		}
	}
	return total
}
