package postgres

import (
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
)

// Latency is how long a round trip to the server has recently taken, or zero if there was none.
// It excludes the wait for a free connection, and makes no request.
func (d *DB) Latency() time.Duration { return d.dialer.latency.Recent() }

// roundTrip times one socket from the last byte of a request to the first byte of its response.
type roundTrip struct {
	mu        sync.Mutex
	call      latency.Call
	sentBytes int
}

func (r *roundTrip) send(m *latency.Meter, sizeBytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.call.End(false) // a request can take several writes
	r.sentBytes += sizeBytes
	r.call = m.Begin(r.sentBytes)
}

func (r *roundTrip) end(responded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.call.End(responded)
	r.call, r.sentBytes = latency.Call{}, 0
}

// meter keeps commits apart, because only they wait for the disk and the standby.
func (c *timedConn) meter() *latency.Meter {
	if c.committing != nil && c.committing.Load() {
		return &c.dialer.latency.Writes
	}
	return &c.dialer.latency.Reads
}
