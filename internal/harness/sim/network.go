package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/httpapi"
)

// A request's arrival is a step of its receiver. Each part of the response is a step of its sender.
const (
	stepRequest  = "net request"
	stepResponse = "net response"
)

var (
	errConnRefused = errors.New("connection refused")
	errConnReset   = errors.New("connection reset")
)

func (c *call) network() bool { return c.what == stepRequest || c.what == stepResponse }

// listener is a writer's HTTP server.
type listener struct {
	p       *process
	handler http.Handler
	routing atomic.Bool // it is serving a client's request other than a follow
}

// transport is a process's connection to the network. A writer's address is its name.
type transport struct{ from *process }

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	s, trace := t.from.sim, httptrace.ContextClientTrace(r.Context())
	address, target, _ := strings.Cut(r.URL.String(), "/")
	c := &conn{ctx: r.Context(), from: t.from, key: r.Method + " /" + target, arrived: make(chan struct{}, 1), closed: make(chan struct{})}
	if trace != nil {
		trace.GetConn(address)
	}
	s.mu.Lock()
	c.to = s.listeners[address]
	s.mu.Unlock()
	if c.to == nil || !c.to.p.alive() || !t.from.alive() {
		return nil, errConnRefused
	}
	if trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	var body bytes.Buffer
	if r.Body != nil {
		if _, err := body.ReadFrom(r.Body); err != nil {
			return nil, err
		}
	}
	sent := httptest.NewRequest(r.Method, "/"+target, &body)
	sent.Header = r.Header.Clone()
	s.running.Go(func() { c.send(sent) })
	if err := c.receive(); c.response == nil {
		return nil, errors.Join(err, c.Close())
	}
	resp := *c.response
	if n, err := strconv.ParseInt(resp.Header.Get("Content-Length"), 10, 64); err == nil {
		resp.ContentLength = n
	}
	resp.Body = c
	return &resp, nil
}

// conn carries one request. The receiver writes to it at any time, but the sender sees the data,
// or that its context has ended, only in a step. So the seed decides which comes first.
type conn struct {
	ctx     context.Context // the sender's
	from    *process
	to      *listener
	key     string
	arrived chan struct{} // inFlight has changed
	closed  chan struct{} // by the sender
	closing sync.Once

	mu       sync.Mutex
	inFlight received
	received // only the sender uses it
}

// received is what a connection has carried so far.
type received struct {
	response *http.Response
	data     []byte
	err      error // io.EOF after a complete response
}

// send delivers the request, unless a fault prevents it. A late request is served after the sender has given up.
func (c *conn) send(r *http.Request) {
	to := c.to.p
	arrival := &call{p: to, what: stepRequest, key: c.from.name + " " + c.key, mutates: true}
	arrival.apply = func(f fate) {
		if f.kind != FaultNone { // before the handler can respond
			c.transmit(received{err: errConnReset})
		}
		// Requests that wait for one owner lookup wake together and race to start the next.
		// A writer therefore routes one request at a time.
		routes := c.from.machine == nil && !r.URL.Query().Has("follow")
		if !to.alive() || routes && !c.to.routing.CompareAndSwap(false, true) {
			c.transmit(received{err: errConnReset})
			return
		}
		ctx := named(to.ctx, "request "+strconv.Itoa(to.sim.stepCount()))
		to.sim.running.Go(func() { c.serve(ctx, r, routes) })
	}
	if to.sim.park(context.Background(), arrival).kind != FaultNone {
		c.transmit(received{err: errConnReset})
	}
}

func (c *conn) serve(ctx context.Context, r *http.Request, routes bool) {
	to := c.to.p
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	to.sim.running.Go(func() {
		select {
		case <-c.closed:
			to.pause(ctx, time.Duration(1+to.rand("hang up "+c.from.name+c.key, 0).Int64N(int64(time.Second))))
			cancel()
		case <-ctx.Done():
		}
	})
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if routes {
			defer c.to.routing.Store(false)
		}
		c.to.handler.ServeHTTP(w, r)
	})
	resp, err := httpapi.InProcess{Handler: handler}.RoundTrip(r.WithContext(ctx))
	if err == nil {
		c.transmit(received{response: resp})
		_, err = io.Copy(c, resp.Body)
		err = errors.Join(err, resp.Body.Close())
	}
	if err != nil {
		c.transmit(received{err: errConnReset})
	}
	c.transmit(received{err: io.EOF})
}

// Write is the receiver's end.
func (c *conn) Write(b []byte) (int, error) {
	c.transmit(received{data: b})
	return len(b), nil
}

func (r *received) add(more received) {
	if r.err != nil {
		return
	}
	if more.response != nil {
		r.response = more.response
	}
	r.data, r.err = append(r.data, more.data...), more.err
}

func (c *conn) transmit(more received) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inFlight.err != nil {
		return
	}
	c.inFlight.add(more)
	select {
	case c.arrived <- struct{}{}:
	default:
	}
}

// receive waits for the next part of the response, and takes it in one step.
func (c *conn) receive() error {
	select {
	case <-c.arrived:
	case <-c.ctx.Done():
	case <-c.from.ctx.Done():
	}
	f := c.from.sim.park(context.WithoutCancel(c.ctx), &call{p: c.from, what: stepResponse, key: c.to.p.name + " " + c.key, apply: func(fate) {}})
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ctx.Err() != nil:
		c.err = context.Cause(c.ctx)
	case f.kind != FaultNone || !c.to.p.alive() || errors.Is(c.inFlight.err, errConnReset) && c.response == nil:
		c.err = errConnReset
	default:
		c.add(c.inFlight)
		c.inFlight.data = nil
	}
	select {
	case <-c.arrived:
	default:
	}
	return c.err
}

// Read is the sender's end.
func (c *conn) Read(b []byte) (int, error) {
	for len(c.data) == 0 {
		if c.err != nil {
			return 0, c.err
		}
		_ = c.receive() // returned after the data
	}
	n := copy(b, c.data)
	c.data = c.data[n:]
	return n, nil
}

// Close cancels the receiver's handler a moment later.
func (c *conn) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return nil
}
