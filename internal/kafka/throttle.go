package kafka

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
)

// A token's quota never fails a Kafka request. As in KIP-219, the response tells the client how long to
// pause, and the server does not read that connection's next Produce before then. Clients extend their
// timeouts only by what they were told, so any other wait is short.

const (
	// quotaPoll is how soon a throttled producer notices that its limit was raised.
	quotaPoll = time.Second
	// maxUnannouncedWait slows down a client that opens a connection for each batch, which Kafka does not.
	maxUnannouncedWait = 2 * time.Second
	// A fetch checks for a free read every readSlotPoll, for at least readThrottle. Without one, it gets
	// no records and pauses for readThrottle.
	readSlotPoll, readThrottle = 2 * time.Millisecond, 100 * time.Millisecond
)

// throttleMillis rounds up, because 0 means no throttling.
func throttleMillis(d time.Duration) int32 {
	return int32(min((d+time.Millisecond-1)/time.Millisecond, math.MaxInt32))
}

// awaitAppendQuota holds no memory while it waits. It waits for the debt of all of the token's connections,
// but no longer than this one was told, or than maxUnannouncedWait.
func (c *conn) awaitAppendQuota() {
	left := c.account.AppendDelay()
	if left > maxUnannouncedWait {
		left = min(left, max(time.Until(c.pausedUntil), maxUnannouncedWait))
	}
	for left > 0 {
		pause := min(left, quotaPoll)
		if wakeup.Wait(c.waiting, pause) != nil {
			return // the request is still stored, as in any drain
		}
		left = min(left-pause, c.session().Account().AppendDelay())
	}
}

// awaitTurn delays a Produce for the sake of other callers. During a drain it is stored at once.
func (c *conn) awaitTurn(bytes int) (acknowledged func()) {
	if c.account == nil {
		return func() {}
	}
	done, err := c.session().AdmitProduce(c.waiting, bytes)
	if err != nil {
		return func() {}
	}
	return done
}

// chargeProduce returns how long the client is to pause.
func (c *conn) chargeProduce(bytes int) time.Duration {
	c.account.ChargeAppend(int64(bytes))
	delay := c.account.AppendDelay()
	if delay > 0 {
		c.account.CountRefusal(access.AppendRate)
		c.pausedUntil = time.Now().Add(delay)
	}
	return delay
}

// fetchInSlot reads nothing if the token's other reads keep all its slots for the time of the fetch.
func (c *call) fetchInSlot(ctx context.Context, q topics.FetchRequest, maxWait time.Duration) (_ fetched, admitted bool) {
	slot, admitted := c.account.TryRead(false)
	for left := max(maxWait, readThrottle); !admitted; left -= readSlotPoll {
		if left <= 0 || wakeup.Wait(ctx, readSlotPoll) != nil {
			c.account.CountRefusal(access.MaxReads)
			return fetched{}, false
		}
		slot, admitted = c.account.TryRead(false)
	}
	defer slot.Release()
	return c.fetchReserved(ctx, q), true
}

// throttleFetch makes a response without partitions. A client expects that to start no session.
func (c *call) throttleFetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) *kmsg.FetchResponse {
	if full := req.SessionEpoch <= 0; full {
		c.conn.fetchSession.close()
		resp.SessionID = 0
	}
	resp.ThrottleMillis = throttleMillis(readThrottle)
	return resp
}
