package kafka

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/kafka/topics"
)

const (
	reserveAttempts = 20
	reserveEvery    = time.Millisecond
)

// beginRelayedFetch delays the read of a consumer that keeps up until the relay's window ends. The
// response would wait for that anyway, and records that miss it wait for a whole trip through the bucket.
func (c *call) beginRelayedFetch(ctx context.Context, maxWait time.Duration) {
	c.conn.link.NameClient(c.clientID, c.conn.host)
	if c.conn.lagging {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	c.conn.link.AwaitWindow(ctx, c.conn.lastFetch)
}

// waitRelayed waits with the small request, and reads again with the full one to save a second trip.
func (c *call) waitRelayed(ctx context.Context, small, full topics.FetchRequest) fetched {
	c.conn.link.LeaveWindow()
	got := c.fetchReserved(ctx, small)
	waited := c.conn.link.AwaitWindow(ctx, got.size())
	mayHaveMore := waited || got.hasMore()
	if ctx.Err() != nil || !mayHaveMore {
		return got
	}
	return c.fetchReserved(ctx, full)
}

// reserveRead reserves the most that a read can need. Relayed fetches all read when their window
// ends, and each returns most of that memory at once. So they retry briefly, because a cut response
// costs another trip. Waiting in the budget's queue would make other requests fail meanwhile.
func (c *call) reserveRead(responses *budget, bytes int64) bool {
	for attempt := 1; !c.held.tryGrow(responses, bytes); attempt++ {
		if !c.conn.link.UsesBucket() || attempt == reserveAttempts {
			return false
		}
		time.Sleep(reserveEvery)
	}
	return true
}
