package kafka

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/broker"
)

const (
	// A request or response may take transferTime, plus a second per MiB, because it holds memory.
	transferTime = 30 * time.Second
	// lingerTime is how long a closing connection discards input. Closing a socket with unread input
	// resets it, and the client may then lose the last responses.
	lingerTime = 500 * time.Millisecond
)

func transferDeadline(size int) time.Time {
	return time.Now().Add(transferTime + time.Duration(size>>20)*time.Second)
}

// conn is one client connection.
type conn struct {
	server *Server
	socket net.Conn
	stream net.Conn // the socket, or TLS over it
	in     *bufio.Reader
	host   string

	// reading ends when no more requests will be read. Handlers that are only waiting end with it.
	reading     context.Context
	stopReading context.CancelCauseFunc
	// open ends when no more responses will be written.
	open  context.Context
	abort context.CancelFunc

	steps   stepQueue
	noted   sync.Once
	readMu  sync.Mutex // orders read deadlines against the one that interrupts the reader
	authEnd time.Time

	// sasl is changed by handlers. The reader uses it only while none is running.
	sasl saslState
}

// closeError is a reason to close the connection.
type closeError struct {
	reason closeReason
	error
}

func malformed(format string, args ...any) error {
	return &closeError{closedMalformed, fmt.Errorf(format, args...)}
}

func (s *Server) serveConn(stopping, aborting context.Context, socket net.Conn) {
	c := &conn{server: s, socket: socket, stream: socket, authEnd: time.Now().Add(s.opts.AuthTimeout)}
	c.host, _, _ = net.SplitHostPort(socket.RemoteAddr().String())
	c.steps.ready = make(chan struct{}, 1)
	c.sasl.authenticated = s.opts.Tokens == nil
	c.reading, c.stopReading = context.WithCancelCause(stopping)
	c.open, c.abort = context.WithCancel(aborting)
	defer c.abort()
	defer c.sasl.close()
	context.AfterFunc(c.open, func() {
		c.stopReading(net.ErrClosed)
		_ = socket.Close()
	})
	interrupted := make(chan struct{})
	context.AfterFunc(c.reading, func() {
		c.setReadDeadline(time.Now())
		close(interrupted)
	})
	if err := c.handshake(); err != nil {
		c.closeAfterResponses(err)
		return
	}
	c.in = bufio.NewReader(c.stream)
	var responder sync.WaitGroup
	responder.Go(func() { c.steps.run(c.guard) })
	c.guard(func() { c.closeAfterResponses(c.readRequests()) })
	c.stopReading(net.ErrClosed)
	c.steps.push(nil)
	responder.Wait()
	<-interrupted
	c.linger()
}

func (c *conn) handshake() error {
	if c.server.opts.TLS == nil {
		return nil
	}
	secured := tls.Server(c.socket, c.server.opts.TLS)
	c.stream = secured
	ctx, cancel := context.WithDeadline(c.reading, c.authEnd)
	defer cancel()
	err := secured.HandshakeContext(ctx)
	if err == nil || errors.Is(err, io.EOF) { // a health check of the port
		return err
	}
	return &closeError{closedAuth, fmt.Errorf("TLS handshake: %w; set the client's security.protocol to SSL or SASL_SSL, and check its certificates", err)}
}

// guard confines a panic to its connection, as net/http does.
func (c *conn) guard(run func()) {
	defer func() {
		if p := recover(); p != nil {
			c.server.opts.Logger.Error("panic in a Kafka request; report this as a bug", "panic", p, "stack", string(debug.Stack()))
			c.closeNow(&closeError{closedInternal, fmt.Errorf("panic: %v", p)})
		}
	}()
	run()
}

// closeAfterResponses stops reading. Requests that were already read still get their responses.
func (c *conn) closeAfterResponses(cause error) {
	c.note(cause)
	c.stopReading(net.ErrClosed)
}

// note counts the first reason for closing.
func (c *conn) note(cause error) {
	if e, ok := errors.AsType[*closeError](cause); ok && c.reading.Err() == nil {
		c.noted.Do(func() { c.server.noteClose(c.socket, e.reason, e) })
	}
}

// closeNow drops the pending responses. It does not block.
func (c *conn) closeNow(cause error) {
	c.note(cause)
	c.abort() // first, so that a handler that is woken next cannot respond
	c.stopReading(net.ErrClosed)
}

func (c *conn) linger() {
	if half, ok := c.stream.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = c.socket.SetReadDeadline(time.Now().Add(lingerTime))
		_, _ = io.Copy(io.Discard, c.socket)
	}
}

func (c *conn) setReadDeadline(t time.Time) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	if c.reading.Err() != nil {
		t = time.Now()
	}
	_ = c.socket.SetReadDeadline(t) // the read reports a closed socket
}

// write sends one response, which starts with its size.
func (c *conn) write(frame []byte) {
	if c.open.Err() != nil {
		return
	}
	_ = c.socket.SetWriteDeadline(transferDeadline(len(frame)))
	_, err := c.stream.Write(frame)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = &closeError{closedSlow, errors.New("the client does not read its responses")}
	}
	if err != nil {
		c.closeNow(err)
	}
}

func (c *conn) newCall(clientID string) *call {
	session := c.server.broker.As(broker.Caller{Token: c.sasl.token, Forwarding: broker.ForwardDeclined})
	return &call{session: session, clientID: clientID, clientHost: c.host, conn: c}
}

// stepQueue is the responder's work, in request order. The memory budgets bound its length.
type stepQueue struct {
	ready chan struct{}

	mu       sync.Mutex
	steps    []func()
	busy     bool
	finished time.Time // when it last became idle
}

// push adds a step. Nil ends run.
func (q *stepQueue) push(step func()) {
	q.mu.Lock()
	q.steps, q.busy = append(q.steps, step), true
	q.mu.Unlock()
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// run runs every step, also after the connection has failed, because steps release memory.
func (q *stepQueue) run(guard func(func())) {
	for range q.ready {
		for steps := q.take(); len(steps) > 0; steps = q.take() {
			for i, step := range steps {
				if step == nil {
					return
				}
				steps[i] = nil // so that its request can be collected
				guard(step)
			}
		}
	}
}

func (q *stepQueue) take() (steps []func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	steps, q.steps = q.steps, nil
	if q.busy = len(steps) > 0; !q.busy {
		q.finished = time.Now()
	}
	return steps
}

// lastActive returns when the last step finished, or the current time during a step.
func (q *stepQueue) lastActive() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.busy {
		return time.Now()
	}
	return q.finished
}
