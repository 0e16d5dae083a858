package s3wire

import (
	"sync"
	"time"

	"github.com/strandline/strandline/objstore"
)

const (
	// minSilence is how long a request to a fast store may make no progress.
	minSilence = 3 * time.Second
	// silenceHalfLife is how quickly a raised limit falls again.
	silenceHalfLife = time.Minute
)

// silenceLimits allows each operation twice its longest recent wait, including waits that timed out.
// A store that turns slow therefore costs a few repeated requests, not some for every call.
type silenceLimits struct {
	mu     sync.Mutex
	raised map[objstore.Op]raisedLimit
}

type raisedLimit struct {
	limit time.Duration
	at    time.Time
}

func (r raisedLimit) current() time.Duration {
	return max(minSilence, r.limit>>(time.Since(r.at)/silenceHalfLife))
}

func (s *silenceLimits) of(op objstore.Op) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.raised[op].current()
}

func (s *silenceLimits) observe(op objstore.Op, waited time.Duration) {
	limit := min(2*waited, 2*responseHeaderTimeout)
	if limit <= minSilence {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raised == nil {
		s.raised = map[objstore.Op]raisedLimit{}
	}
	if limit >= s.raised[op].current() {
		s.raised[op] = raisedLimit{limit, time.Now()}
	}
}
