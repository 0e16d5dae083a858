package relay

import (
	"sync/atomic"
	"time"
)

// UsualInFlight is how many requests a Kafka producer sends before it waits for a response.
const UsualInFlight = 5

// Pipeline counts a connection's requests in flight. Both the entry and the owner use it to tell
// whether a producer waits for responses. It is safe for concurrent use.
type Pipeline struct {
	inFlight  atomic.Int32
	responded atomic.Int64 // in Unix nanoseconds
}

// Request counts a request, and returns how many are now in flight.
func (p *Pipeline) Request() int32 { return p.inFlight.Add(1) }

// Respond counts the responses that were sent at now.
func (p *Pipeline) Respond(now time.Time, responses int) {
	p.responded.Store(now.UnixNano())
	p.inFlight.Add(-int32(responses))
}

// InFlight returns how many requests have had no response.
func (p *Pipeline) InFlight() int32 { return p.inFlight.Load() }

// LastResponse returns the time of the latest response, or the Unix epoch before the first.
func (p *Pipeline) LastResponse() time.Time { return time.Unix(0, p.responded.Load()) }
