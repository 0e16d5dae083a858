package kafka

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/kafka/groups"
)

const (
	// offsetPatience is how long slow requests for offsets may delay a heartbeat. It is Kafka's limit for a commit.
	offsetPatience = 5 * time.Second
	// usualSession is the default session timeout of Kafka's clients.
	usualSession = 45 * time.Second
	// slowOffsets is the time from which a request counts as slow.
	slowOffsets = 100 * time.Millisecond
	// offsetPause renews the patience without a heartbeat. Refusing the queued requests takes far less.
	offsetPause = time.Second
)

var errOffsetsSlow = errors.New("the catalog or the bucket is slow; retry")

// offsetQueue keeps a member's commits and offset fetches from delaying the heartbeats that follow
// them on the connection. Only handlers use it.
type offsetQueue struct {
	session  time.Duration // its timeout; zero unless the client is a member
	spent    time.Duration // on slow requests since the last heartbeat
	lastSlow time.Time
	running  chan struct{} // closed when the last request's work has ended
	client   groups.Client // only that work uses it
}

func (q *offsetQueue) isMember() { q.session = cmp.Or(q.session, usualSession) }

func (q *offsetQueue) heard() {
	q.isMember()
	q.spent = 0
}

// wait returns once no work is running.
func (q *offsetQueue) wait() {
	if q.running != nil {
		<-q.running
	}
}

// run reports whether work has ended in time. Otherwise it was not started, or continues in the
// background, so that slow storage still makes progress. Later work waits for it, which keeps the order.
func (q *offsetQueue) run(delays latency.Delays, work func()) bool {
	if q.session == 0 {
		work()
		return true
	}
	began, patience := time.Now(), min(delays.ForBoth(offsetPatience), q.session/2)
	if began.Sub(q.lastSlow) >= offsetPause {
		q.spent = 0
	}
	if q.spent >= patience {
		return false
	}
	late := time.NewTimer(max(patience-q.spent, slowOffsets))
	defer func() {
		if late.Stop(); time.Since(began) >= slowOffsets {
			q.spent, q.lastSlow = q.spent+time.Since(began), time.Now()
		}
	}()
	ended := func() bool {
		select {
		case <-q.running:
			return true
		case <-late.C:
			return false
		}
	}
	if q.running != nil && !ended() {
		return false
	}
	done := make(chan struct{})
	q.running = done
	go func() {
		defer close(done)
		work()
	}()
	return ended()
}

// withOffsets runs work in the connection's queue. Work may outlive the request, so it must not use the call.
func withOffsets[T any](ctx context.Context, c *call, work func(context.Context, offsetSession) (T, error)) (none T, _ error) {
	var out T
	conn, err := c.conn, errOffsetsSlow
	deadline, _ := ctx.Deadline()
	session, stack := conn.session(), conn.server.stack
	if !conn.offsets.run(stack.Broker.Delays(), func() {
		ctx, cancel := context.WithDeadline(conn.open, deadline.Add(stack.Broker.Delays().ForBoth(0)))
		defer cancel()
		conn.guard(func() {
			out, err = work(ctx, offsetSession{conn.offsets.client.Session(stack.Groups.For(session)), stack.Topics.For(session)})
		})
	}) {
		return none, errOffsetsSlow
	}
	return out, err
}
