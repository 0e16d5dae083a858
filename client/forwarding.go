package client

import (
	"context"
	"errors"
	"net/http/httptrace"
	"slices"
	"sync/atomic"
	"time"
)

// Writers forward requests to the shard's owner. The client declines that and follows the 421,
// which saves a hop from then on. If it cannot reach an owner, it allows forwarding for a while.
const (
	forwardHeader = "Strandline-Forward"
	forwardFor    = time.Minute
	// ownerConnectTime limits the wait for an advertised address that drops packets.
	ownerConnectTime = 2 * time.Second
)

var errNoConnection = errors.New("timed out connecting to the owner")

// forwarding records whether to let servers forward.
type forwarding struct {
	offered atomic.Bool // a server reported that it can
	since   atomic.Pointer[time.Time]
}

func (f *forwarding) wanted() bool {
	since := f.since.Load()
	return since != nil && time.Since(*since) < forwardFor
}

// start allows forwarding, and reports whether a server offers it.
func (f *forwarding) start() bool {
	now := time.Now()
	if !f.offered.Load() {
		return false
	}
	f.since.Store(&now)
	return true
}

// viaServer restarts the round with forwarding, once per call, after an owner was unusable.
func (j *journey) viaServer() bool {
	if !j.forwarding.start() || j.forwarded {
		return false
	}
	j.forwarded = true
	j.forgetPlace(j.q.place)
	j.asked, j.hops, j.at = j.asked[:0], 0, j.firstURL()
	return true
}

// connectTime ends ctx if an advertised address, which has an alternative, does not connect soon.
func (c *Client) connectTime(ctx context.Context, cut context.CancelFunc, base string) (context.Context, context.CancelFunc) {
	if !c.forwarding.offered.Load() || slices.Contains(c.urls, base) {
		return ctx, cut
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(ownerConnectTime, func() { cancel(errNoConnection) })
	timer.Stop() // a custom RoundTripper may report no connections
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { timer.Reset(ownerConnectTime) },
		GotConn: func(httptrace.GotConnInfo) { timer.Stop() },
	})
	return ctx, func() { timer.Stop(); cancel(nil); cut() }
}
