package kafka

import (
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/relay"
)

const (
	// Requests of minBurstBytes, after decompression, come from a client that is tuned for throughput.
	minBurstBytes = 512 << 10
	// maxBurstTime limits a burst, and maxBurstGap the wait for its next request.
	maxBurstTime, maxBurstGap = 100 * time.Millisecond, 40 * time.Millisecond
)

// burst groups the requests that a producer sends together, so that they can share an upload.
// Only the reader uses it.
//
// A burst of large requests ends when the client must wait for a response. A blocked producer's
// small requests are not worth several uploads, so their burst continues until it has as many as
// the client keeps in flight. Either ends when the client pauses.
type burst struct {
	bytes   int           // of recent requests
	arrived time.Time     // the last request
	gap     time.Duration // between requests that waited for no response
	upload  time.Duration // from the end of a burst to its responses

	began, ends  time.Time
	requests     int32
	peak, before int32 // the most requests in flight during this burst, and during the previous one

	ended chan struct{}
	end   func()
	timer *time.Timer
}

// join returns topic.Batch.Burst for a request that flow has counted. Call leave after its batches.
func (b *burst) join(flow *backlog, now time.Time) <-chan struct{} {
	inFlight, responded := flow.InFlight(), flow.LastResponse()
	if b.gap -= b.gap / 16; inFlight > 1 && responded.Before(b.arrived) {
		b.gap = max(b.gap, min(now.Sub(b.arrived), maxBurstGap))
	}
	b.arrived = now
	if b.ended != nil && b.timer.Stop() {
		b.requests, b.peak = b.requests+1, max(b.peak, inFlight)
		b.timer.Reset(maxBurstTime - now.Sub(b.began))
		return b.ended
	}
	b.upload = max(b.upload-b.upload/4, min(responded.Sub(b.ends), maxBurstGap))
	b.began, b.requests, b.peak, b.before, b.ended = now, 1, inFlight, b.peak, nil
	if b.large() && b.gap >= time.Millisecond || !b.large() && flow.client != "" {
		ended := make(chan struct{})
		b.ended, b.end = ended, sync.OnceFunc(func() { close(ended) })
		b.timer = time.AfterFunc(maxBurstTime, b.end)
	}
	return b.ended
}

func (b *burst) large() bool { return b.bytes >= minBurstBytes }

func (b *burst) leave(flow *backlog, bytes int, now time.Time) {
	more, pause := flow.client != "" && b.requests < max(b.peak, b.before), max(2*b.gap, b.upload)
	if b.large() {
		more, pause = flow.InFlight() < relay.UsualInFlight, 2*b.gap
	}
	b.bytes, b.ends = max(bytes, b.bytes/2), now
	switch {
	case b.ended == nil:
	case b.timer.Stop() && more:
		pause = min(pause, maxBurstGap, maxBurstTime-now.Sub(b.began))
		b.ends = now.Add(pause)
		b.timer.Reset(pause)
	default:
		b.end()
	}
}
