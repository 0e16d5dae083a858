package client

import (
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// Waits between attempts double from the first to the longest.
const (
	firstWait   = 100 * time.Millisecond
	longestWait = 5 * time.Second
	// For failoverTime, a call that is redirected to an unusable owner waits at most failoverWait.
	failoverTime = 5 * time.Second
	failoverWait = 500 * time.Millisecond
	// longestAsked bounds what a server may ask for: the context is the caller's word.
	longestAsked = time.Minute
)

// backoff is how long to wait next. The zero value begins anew.
type backoff struct{ failures int }

// next is half to all of the step: many clients that lost one server come back apart.
func (b *backoff) next() time.Duration { return b.nextWithin(longestWait) }

// nextWithin is next with a lower limit. A limited step does not count as a failure, so that later
// waits grow from it.
func (b *backoff) nextWithin(limit time.Duration) time.Duration {
	step := wakeup.Backoff(b.failures, firstWait, limit)
	if step < limit {
		b.failures++
	}
	return wakeup.Jitter(step)
}

// asked is what a server asked for, and a bit, so that not all come at once.
func asked(d time.Duration) time.Duration {
	d = min(d, longestAsked)
	return d + rand.N(d/4+1)
}
