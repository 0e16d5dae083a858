package wakeup

import (
	"math/rand/v2"
	"time"

	"github.com/sethvargo/go-retry"
)

// maxDoublings takes any duration to its limit.
const maxDoublings = 63

// Backoff returns first, doubled once per earlier failure, but at most limit. It has no jitter,
// so that a caller can draw that from the simulator.
func Backoff(failures int, first, limit time.Duration) time.Duration {
	if first <= 0 {
		return 0
	}
	schedule := retry.WithCappedDuration(limit, retry.NewExponential(first))
	for range min(failures, maxDoublings) {
		schedule.Next()
	}
	wait, _ := schedule.Next() // this schedule never stops
	return wait
}

// Jitter returns half to all of d, so that callers that failed together do not retry together.
// The simulator does not control it.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
