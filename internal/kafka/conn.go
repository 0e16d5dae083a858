package kafka

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/login"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/isolation"
)

// conn is one client connection.
type conn struct {
	server *Server
	socket net.Conn
	stream net.Conn // the socket, or TLS over it
	in     *bufio.Reader
	remote string // the client's address and port, also if it is relayed
	host   string // the client's IP address
	age    transactions.Connection
	// external means that the client came in by the external listener.
	external bool
	// entry is set if the client came in by an entry port, on this writer or another.
	entry *relay.View
	// link is also the socket, if this writer serves a connection to a shard's port. Otherwise it is nil.
	link *relay.Link

	// reading ends when no more requests will be read.
	reading     context.Context
	stopReading context.CancelCauseFunc
	// waiting ends with reading, or when a drain begins. Handlers that are only waiting end with it.
	waiting     context.Context
	stopWaiting context.CancelFunc
	// open ends when no more responses will be written.
	open  context.Context
	abort context.CancelFunc

	tail        chan step       // takes the next step; only the reader uses it
	lastProduce int             // the size of that request; likewise
	produces    bool            // it has sent batches outside a transaction; likewise
	account     *access.Account // of the request that is being read; likewise
	pausedUntil time.Time       // the end of the pause that the client is told to make; likewise
	backlog     backlog
	burst       burst
	pipeline    pipeline
	rehoming    rehoming
	drain       drain
	noted       sync.Once
	anonymous   *time.Timer // closes the connection, unless the client authenticates first

	// identity and sasl are changed by handlers. The reader uses them only while none is running.
	identity login.Identity
	sasl     saslState
	// lastFetch is the size of the last Fetch response. Only handlers use these.
	lastFetch    int
	lagging      bool // that response left records out
	fetchSession fetchSession
	offsets      offsetQueue
	slowCommit   slowCommit
	gaps         sequenceGaps
	notEnqueued  failedBatches // used by the reader
	notAcked     failedBatches // used in the order of responses
	lookups      repeatedLookups
}

// step is the responder's work for one request. Steps form a list in request order, whose length
// the memory budgets bound.
type step struct {
	run  func()
	next chan step // closed after the last step
}

// closeError is a reason to close the connection.
type closeError struct {
	reason closeReason
	error
}

var (
	errIdle      = &closeError{closedIdle, errors.New("the client sent no request")}
	errAnonymous = &closeError{closedAuth, errors.New("the client did not authenticate in time")}
	errSending   = &closeError{closedSlow, errors.New("the client did not finish its request in time")}
	errIsolated  = &closeError{closedIsolated, isolation.ErrIsolated}
	errNotRead   = &closeError{closedSlow, errors.New("the client does not read its responses")}
)

func malformed(format string, args ...any) error {
	return &closeError{closedMalformed, fmt.Errorf(format, args...)}
}

// serveConn sets up what ends a connection of any listener, and runs that listener's serve.
func (s *Server) serveConn(stopping, aborting context.Context, socket net.Conn, age transactions.Connection, serve func(*conn)) {
	c := &conn{server: s, socket: socket, stream: socket, pipeline: pipeline{Conn: socket}, age: age, tail: make(chan step, 1)}
	c.remote = socket.RemoteAddr().String()
	c.host, _, _ = net.SplitHostPort(c.remote)
	c.host = acl.CanonicalHost(c.host) // with a zone, it would evade the ACLs that deny it
	c.sasl.authenticated = s.opts.Tokens == nil
	c.reading, c.stopReading = context.WithCancelCause(stopping)
	c.waiting, c.stopWaiting = context.WithCancel(c.reading)
	c.open, c.abort = context.WithCancel(aborting)
	defer c.offsets.wait()
	defer c.abort()
	defer c.sasl.close()
	defer c.fetchSession.close()
	context.AfterFunc(c.open, func() {
		c.stopReading(net.ErrClosed)
		_ = socket.Close()
	})
	// No error code makes a client stop asking this writer for leaders and coordinators.
	defer context.AfterFunc(s.stack.Broker.Options().Serving(), func() { c.closeNow(errIsolated) })()
	c.anonymous = time.AfterFunc(s.opts.AuthTimeout, func() { c.closeNow(errAnonymous) })
	defer c.anonymous.Stop()
	serve(c)
}

// serveDirect serves a client that is connected to this writer.
func (c *conn) serveDirect() {
	chain, err := c.handshake(&c.pipeline)
	switch {
	case err != nil:
		c.closeAfterResponses(err)
	case c.server.opts.TLS == nil:
		c.serveRequests(&c.pipeline, nil)
	default:
		c.serveRequests(c.stream, chain)
	}
}

// serveRequests takes the client's verified certificates, if it has any.
func (c *conn) serveRequests(requests io.Reader, chain []*x509.Certificate) {
	if err := c.admitCertificate(chain); err != nil {
		c.closeAfterResponses(err)
		return
	}
	if c.sasl.authenticated {
		c.endAnonymity()
	}
	c.drain.input = newReadAhead(requests)
	c.in = bufio.NewReader(c.drain.input)
	interrupted := make(chan struct{})
	context.AfterFunc(c.reading, func() {
		_ = c.socket.SetReadDeadline(time.Now()) // the read reports a closed socket
		close(interrupted)
	})
	var responder sync.WaitGroup
	first := c.tail
	responder.Go(func() { c.runSteps(first) })
	c.guard(func() { c.closeAfterResponses(c.readRequests()) })
	close(c.tail)
	responder.Wait()
	<-interrupted
	c.drain.finish()
	relay.Linger(c.stream)
}

// handshake starts TLS over the socket, if the listener has it, and returns the client's certificates.
func (c *conn) handshake(socket net.Conn) ([]*x509.Certificate, error) {
	if c.server.opts.TLS == nil {
		return nil, nil
	}
	secured := tls.Server(socket, c.server.opts.TLS)
	c.stream = secured
	err := secured.HandshakeContext(c.reading)
	if err == nil {
		chain := secured.ConnectionState().PeerCertificates
		c.trackCertificate(chain)
		return chain, nil
	}
	if errors.Is(err, io.EOF) { // a health check of the port
		return nil, err
	}
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		c.server.stats.countFailedLogin(login.Certificate, invalid)
	}
	return nil, &closeError{closedAuth, fmt.Errorf("TLS handshake: %w; set the client's security.protocol to SSL or SASL_SSL, and check its certificates", err)}
}

// queue adds a step, and returns a channel that is closed after it.
func (c *conn) queue(run func()) (done <-chan struct{}) {
	finished, next := make(chan struct{}), make(chan step, 1)
	c.tail <- step{func() { defer close(finished); run() }, next}
	c.tail = next
	return finished
}

// runSteps runs every step, also after the connection has failed, because steps release memory.
func (c *conn) runSteps(next chan step) {
	idle := time.AfterFunc(c.server.opts.IdleTimeout, func() { c.closeAfterResponses(errIdle) })
	defer idle.Stop()
	for s, ok := <-next; ok; s, ok = <-s.next {
		idle.Stop()
		c.guard(s.run)
		idle.Reset(c.server.opts.IdleTimeout)
	}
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
		c.noted.Do(func() { c.server.noteClose(c.remote, e.reason, e) })
	}
}

// closeNow drops the pending responses. It does not block.
func (c *conn) closeNow(cause error) {
	c.note(cause)
	c.abort() // first, so that a handler that is woken next cannot respond
	c.stopReading(net.ErrClosed)
}

// write sends one response, which starts with its size.
func (c *conn) write(key kmsg.Key, parts net.Buffers, limit time.Duration) {
	c.drain.writing.Lock()
	defer c.drain.writing.Unlock()
	if c.open.Err() != nil || c.drain.outputEnded {
		return
	}
	_ = c.socket.SetWriteDeadline(time.Now().Add(limit))
	if err := c.send(key, parts); errors.Is(err, os.ErrDeadlineExceeded) {
		c.closeNow(errNotRead)
	} else if err != nil {
		c.closeNow(err)
	}
}

func (c *conn) send(key kmsg.Key, parts net.Buffers) error {
	if link, ok := c.stream.(*relay.Link); ok {
		return link.WriteResponse(parts, key == kmsg.Fetch)
	}
	_, err := parts.WriteTo(c.stream)
	return err
}
