package postgres

import (
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/strandline/strandline/internal/base/latency"
)

// Latency is how long a round trip to the server has recently taken, or zero if there was none.
// It excludes the wait for a free connection, and makes no request.
func (d *DB) Latency() time.Duration { return d.dialer.latency.Recent() }

// noteShortages sees the errors of all statements and logins. PgBouncer's limit, and a login on a
// full disk, have no code of their own.
func noteShortages(watch *latency.Database, next pgconn.PgErrorHandler) pgconn.PgErrorHandler {
	return func(c *pgconn.PgConn, err *pgconn.PgError) bool {
		switch {
		case err.Code == codeDiskFull, strings.Contains(err.Message, "No space left on device"):
			watch.Note(latency.NoDisk)
		case err.Code == codeTooMany, strings.Contains(err.Message, "no more connections allowed"):
			watch.Note(latency.NoConnections)
		}
		return next(c, err)
	}
}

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
