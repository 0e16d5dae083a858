package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/time/rate"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/login"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
)

// Options configure a Server. Only Memory is required.
type Options struct {
	Logger *slog.Logger
	// Tokens makes clients authenticate. The broker must authorise with the same tokens.
	Tokens login.Tokens
	// KeepSessions leaves a user's connections open when its password is replaced.
	KeepSessions bool
	// Issuer enables OAUTHBEARER. It needs Tokens.
	Issuer login.Issuer
	TLS    *tls.Config
	// Certificates closes the connections of a removed client CA. It may be nil.
	Certificates CertificateTracker
	// CertificateName returns the user that a client's chain, leaf first, stands for. It needs Tokens and TLS.
	CertificateName func(chain []*x509.Certificate) (string, error)
	// Memory is the pool of appends in flight. The listener's other buffers are sized from it.
	Memory *memlimit.Pool
	// IdleTimeout closes a connection without requests. The default is Kafka's, 10 minutes.
	IdleTimeout time.Duration
	// AuthTimeout limits the TLS handshake and SASL together. The default is 10 seconds.
	AuthTimeout time.Duration
	// StallTimeout limits a pause within a request, and writing a Produce response. The default is 10 seconds.
	StallTimeout time.Duration
	// Heap is the memory limit, if any. Unlike Memory, it has no upper bound.
	Heap memlimit.Heap
	// MaxConnections defaults to one per 16 KiB of Memory or per 64 KiB of Heap, whichever is more.
	MaxConnections int
	// Relay lets Serve accept the clients of other writers' entries, and enables ServeEntry.
	Relay *relay.Router
}

// Server is the Kafka listener of one writer.
type Server struct {
	stack   *stack.Stack
	opts    Options
	logins  *login.Service
	apis    map[kmsg.Key]api
	memory  memory
	buffers bufferPool

	batchMemory sync.Pool
	compressor  records.Compressor
	codecs      records.Decompressor
	stats       stats
	warnings    *rate.Limiter // a client must not be able to fill the log

	externalWarning rate.Sometimes
	portWarning     rate.Sometimes
	rehomeNotice    rate.Sometimes
}

// NewServer returns a server for a broker that has Kafka enabled.
func NewServer(services *stack.Stack, o Options) *Server {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.IdleTimeout = cmp.Or(o.IdleTimeout, 10*time.Minute)
	o.AuthTimeout = cmp.Or(o.AuthTimeout, 10*time.Second)
	o.StallTimeout = cmp.Or(o.StallTimeout, 10*time.Second)
	o.MaxConnections = cmp.Or(o.MaxConnections, max(int(o.Memory.Size>>14), int(o.Heap>>16)))
	s := &Server{stack: services, opts: o, apis: map[kmsg.Key]api{}, memory: newMemory(o.Memory), warnings: rate.NewLimiter(1, 10)}
	s.externalWarning.Interval = time.Minute
	s.portWarning.Interval = time.Minute
	s.rehomeNotice.Interval = time.Minute
	s.logins = login.New(services.Broker.Directory(), o.Tokens, o.Issuer)
	s.logins.KeepSessions = o.KeepSessions
	s.codecs.Limit = usualBatchBytes
	for _, a := range table() {
		s.apis[a.key] = a
	}
	return s
}

// acceptBackoff follows a failed accept, which usually means that file descriptors ran out.
const acceptBackoff = 100 * time.Millisecond

// Serve accepts connections until ctx ends, and closes the listener. It then reads no more requests,
// ends those that are only waiting, and allows drain for the remaining responses.
func (s *Server) Serve(ctx context.Context, l net.Listener, drain time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { s.logins.Run(ctx) }) // for the other listeners too
	if router := s.opts.Relay; router != nil {
		background.Go(func() { _ = s.accept(ctx, router.Listener(), drain, (*conn).serveRelayed) }) // that listener cannot fail
	}
	return s.accept(ctx, s.closeWhileIsolated(l), drain, (*conn).serveDirect)
}

func (s *Server) closeWhileIsolated(l net.Listener) net.Listener {
	return isolation.ClosePort(l, s.stack.Broker.Options().Serving, s.opts.Logger)
}

func (s *Server) accept(ctx context.Context, l net.Listener, drain time.Duration, serve func(*conn)) error {
	stopping, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	aborting, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	var conns sync.WaitGroup
	defer func() {
		stop(broker.ErrStopping)
		defer time.AfterFunc(drain, abort).Stop()
		conns.Wait()
	}()
	for {
		socket, err := l.Accept()
		switch {
		case err == nil && !s.admitConnection():
			s.noteClose(socket.RemoteAddr().String(), closedLimit, errors.New("too many connections; set --memory-limit to at least 86 KiB per connection"))
			_ = socket.Close()
		case err == nil:
			age := s.stack.Transactions.Connect()
			conns.Go(func() {
				defer s.stats.connections.Add(-1)
				s.serveConn(stopping, aborting, socket, age, serve)
			})
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the listener was closed for shutdown
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			s.warn("cannot accept a Kafka connection; retrying", "error", err)
			time.Sleep(acceptBackoff)
		}
	}
}

// admitConnection counts a connection, unless the listeners together are at the limit.
func (s *Server) admitConnection() bool {
	for {
		n := s.stats.connections.Load()
		if n >= int64(s.opts.MaxConnections) {
			return false
		}
		if s.stats.connections.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (s *Server) noteClose(remote string, reason closeReason, err error) {
	s.stats.closed.add(string(reason))
	if reason != closedIdle {
		s.warn("closed a Kafka connection", "reason", reason, "from", remote, "error", err)
	}
}

func (s *Server) warn(message string, args ...any) {
	if s.warnings.Allow() {
		s.opts.Logger.Warn(message, args...)
	}
}
