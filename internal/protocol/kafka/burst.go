package kafka

import (
	"sync"
	"time"
)

const (
	// Requests of minBurstBytes, after decompression, come from a client that is tuned for throughput.
	minBurstBytes = 512 << 10
	// maxBurstTime limits a burst, and maxBurstGap the wait for its next request.
	maxBurstTime, maxBurstGap = 100 * time.Millisecond, 40 * time.Millisecond
)

// burst groups the large requests that a producer sends without waiting for responses, so that they
// can share an upload. It ends when the client must wait, or pauses. Only the reader uses it.
type burst struct {
	bytes          int           // of recent requests
	began, arrived time.Time     // the burst, and the last request
	gap            time.Duration // between requests that waited for no response

	ended chan struct{}
	end   func()
	timer *time.Timer
}

// join returns topic.Batch.Burst for a request that flow has counted. Call leave after its batches.
func (b *burst) join(flow *backlog, now time.Time) <-chan struct{} {
	if b.gap -= b.gap / 16; flow.inFlight.Load() > 1 && flow.responded.Load() < b.arrived.UnixNano() {
		b.gap = max(b.gap, min(now.Sub(b.arrived), maxBurstGap))
	}
	b.arrived = now
	if b.ended != nil && b.timer.Stop() {
		b.timer.Reset(maxBurstTime - now.Sub(b.began))
		return b.ended
	}
	if b.ended = nil; b.bytes >= minBurstBytes && b.gap >= time.Millisecond {
		ended := make(chan struct{})
		b.began, b.ended, b.end = now, ended, sync.OnceFunc(func() { close(ended) })
		b.timer = time.AfterFunc(maxBurstTime, b.end)
	}
	return b.ended
}

func (b *burst) leave(flow *backlog, bytes int, now time.Time) {
	b.bytes = max(bytes, b.bytes/2)
	switch {
	case b.ended == nil:
	case b.timer.Stop() && flow.inFlight.Load() < usualInFlight:
		b.timer.Reset(min(2*b.gap, maxBurstGap, maxBurstTime-now.Sub(b.began)))
	default:
		b.end()
	}
}
