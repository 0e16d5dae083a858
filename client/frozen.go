package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// A frozen writer keeps its connections open, so only a probe tells it from a slow one.
const (
	// failoverHeader is "true" from an automatic writer under a minimum acknowledgement. The shards of
	// such a writer move within seconds of its failure, with all acknowledged rows.
	failoverHeader = "Strandline-Failover"
	// probeEvery and probeTime add up to about the time of that failover.
	probeEvery = time.Second
	probeTime  = 2 * time.Second
	// probeRest spaces the probes of a server that does not fail over like that.
	probeRest = time.Minute
)

var errFrozen = errors.New("the server has stopped responding")

func failsOver(h http.Header) bool { return h.Get(failoverHeader) == "true" }

// liveness is what the probes of one server have found. All requests to it share them.
type liveness struct {
	frozenAt atomic.Pointer[time.Time] // nil unless the last probe found it frozen
	silent   atomic.Bool               // the last probe timed out
	probing  chan struct{}             // a lock that guards next
	next     time.Time
}

func (c *Client) livenessOf(base string) *liveness {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.probed == nil || len(c.probed) >= maxOwners {
		c.probed = map[string]*liveness{}
	}
	if c.probed[base] == nil {
		c.probed[base] = &liveness{probing: make(chan struct{}, 1)}
	}
	return c.probed[base]
}

// wasFrozen reports whether to prefer other servers to this one.
func (c *Client) wasFrozen(base string) bool {
	at := c.livenessOf(base).frozenAt.Load()
	return at != nil && time.Since(*at) < forwardFor
}

// firstURL is where a call starts if it knows no owner.
func (c *Client) firstURL() string {
	for _, u := range c.urls {
		if !c.wasFrozen(u) {
			return u
		}
	}
	return c.urls[0]
}

// untilFrozen ends ctx if the server freezes while another one can take the request. unwatch ends only the probes.
func (c *Client) untilFrozen(ctx context.Context, cut context.CancelFunc, base string) (_ context.Context, _, unwatch context.CancelFunc) {
	if len(c.urls) == 1 && c.urls[0] == base {
		return ctx, cut, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	watching, unwatch := context.WithCancel(ctx)
	watch := time.AfterFunc(probeEvery, func() {
		wakeup.Poll{Every: probeEvery, AtOnce: true}.Repeat(watching, func() {
			if c.isFrozen(watching, base) {
				c.forgetServer(base)
				cancel(errFrozen)
			}
		})
	})
	return ctx, func() { watch.Stop(); cancel(nil); cut() }, unwatch
}

// shouldAvoid reports whether a server is silent while another one responds. A request that cannot be
// repeated checks that first, because once it is sent, it runs whenever the server resumes.
func (c *Client) shouldAvoid(ctx context.Context, base string) bool {
	if len(c.urls) == 1 {
		return false
	}
	if c.isFrozen(ctx, base) {
		return true
	}
	responded := func(h http.Header) bool { return h != nil }
	return c.livenessOf(base).silent.Load() && c.otherServer(ctx, base, responded) != ""
}

// isFrozen probes a server, unless another request has just done so.
func (c *Client) isFrozen(ctx context.Context, base string) bool {
	l := c.livenessOf(base)
	select {
	case l.probing <- struct{}{}:
		defer func() { <-l.probing }()
	case <-ctx.Done():
		return false
	}
	if time.Now().Before(l.next) {
		return l.frozenAt.Load() != nil
	}
	if hasEnded(ctx) {
		return false
	}
	header, silent := c.probe(ctx, base)
	// The second check also rules out that this process or its network has stalled.
	frozen := silent && c.otherWriter(ctx, base) != ""
	if ctx.Err() != nil {
		return false
	}
	l.silent.Store(silent)
	now := time.Now()
	l.next = now.Add(probeEvery)
	if frozen {
		l.frozenAt.Store(&now)
		return true
	}
	l.frozenAt.Store(nil)
	if header != nil && !failsOver(header) {
		l.next = now.Add(probeRest)
	}
	return false
}

// hasEnded also reads the clock, because requests that share a deadline are cancelled one at a time.
func hasEnded(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() != nil || limited && !time.Now().Before(deadline)
}

// otherWriter returns a configured server other than base that responds with failoverHeader, or "".
func (c *Client) otherWriter(ctx context.Context, base string) string {
	return c.otherServer(ctx, base, failsOver)
}

// otherServer returns a configured server other than base whose probe is accepted, or "".
func (c *Client) otherServer(ctx context.Context, base string, accept func(http.Header) bool) (found string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	var probes sync.WaitGroup
	for _, u := range slices.DeleteFunc(slices.Clone(c.urls), func(u string) bool { return u == base }) {
		probes.Go(func() {
			if header, _ := c.probe(ctx, u); accept(header) {
				first.Do(func() { found = u })
				cancel()
			}
		})
	}
	probes.Wait()
	return found
}

// probe returns the header of a server's /healthz, or nil. Only a timeout counts as silence, because
// a server that shuts down refuses connections while it finishes its requests.
func (c *Client) probe(ctx context.Context, base string) (_ http.Header, silent bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	var queued atomic.Bool // a transport that limits its connections may never send the probe
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:      func(string) { queued.Store(true) },
		ConnectStart: func(_, _ string) { queued.Store(false) },
		GotConn:      func(httptrace.GotConnInfo) { queued.Store(false) },
	})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/healthz", http.NoBody)
	if err != nil {
		return nil, false
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, ctx.Err() != nil && !queued.Load()
	}
	defer func() { _ = resp.Body.Close() }()
	_, _ = io.CopyN(io.Discard, resp.Body, readRoom) // so that the connection is reused
	return resp.Header, false
}
