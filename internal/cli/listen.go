package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/console"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/schemas"
	"github.com/strandline/strandline/internal/otlp"
	"github.com/strandline/strandline/internal/otlp/otlprow"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// listenFlags are the knobs of a process that serves HTTP: up, writer, reader, auditor.
type listenFlags struct {
	http       string
	advertise  string
	remote     bool
	origins    []string
	registry   registryFlag
	drainDelay time.Duration
	shutdown   time.Duration
	memory     sizeFlag
	access     accessFlags
	telemetry  telemetryFlags
	out        *wayOut // of the service that runs; within makes it
}

// defaultHTTP is where a process serves unless told otherwise.
const defaultHTTP = "127.0.0.1:8420"

// defaultShutdown holds the publish of some full segments to a slow bucket.
const defaultShutdown = 2 * time.Minute

// register takes the address that is served without --http; empty: nothing is served then.
func (l *listenFlags) register(f *pflag.FlagSet, address string) {
	help := "HTTP listen address"
	if address == "" {
		help += "; empty disables HTTP"
	}
	f.StringVar(&l.http, "http", address, help)
	f.BoolVar(&l.remote, "allow-remote", false, "allow a non-loopback address without authentication or TLS, for use behind a proxy that provides them")
	f.StringSliceVar(&l.origins, "cors-origin", nil, "let pages from these comma-separated origins call the API, such as https://app.example.com")
	f.Var(&l.registry, "schema-registry", "URL of the schema registry with which the console decodes Kafka records; it may have USER:PASSWORD@ and ?ca=FILE")
	f.DurationVar(&l.drainDelay, "drain-delay", 0, "how long /readyz fails before the listener closes on shutdown, so load balancers can react, 0 to 5m")
	f.DurationVar(&l.shutdown, "shutdown-timeout", defaultShutdown, "time limit for graceful shutdown, 1ms to 1h")
	f.Var(&l.memory, memoryLimitFlag, "memory available to this process, from which its buffers are sized (default: from GOMEMLIMIT or the container's limit)")
	l.access.register(f)
	l.telemetry.register(f)
}

// registerAdvertise is for processes that others are sent to.
func (l *listenFlags) registerAdvertise(f *pflag.FlagSet) {
	f.StringVar(&l.advertise, "advertise", "", "URL at which clients and other servers reach this writer (default: derived from --http)")
}

// Bounds of the way out.
const (
	maxShutdown   = time.Hour
	maxDrainDelay = 5 * time.Minute
)

// validate joins every fault.
func (l *listenFlags) validate() error {
	errs := []error{l.access.validate(), l.access.checkProfiles("--http", l.http), l.telemetry.validate(), l.registry.validate()}
	if l.http != "" {
		_, _, err := net.SplitHostPort(l.http)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("--http %q: use HOST:PORT", l.http))
		case !l.remote:
			errs = append(errs, l.access.exposed("--http", l.http))
		}
	}
	switch u, err := url.Parse(l.advertise); {
	case l.advertise == "":
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil:
		errs = append(errs, errors.New("--advertise: use a URL like http://writer-0:8420, without a user name or password"))
	case u.Scheme == "http" && l.access.tls.Cert != "":
		errs = append(errs, fmt.Errorf("--advertise %s: must start with https:// when --tls-cert is set", l.advertise))
	}
	for _, origin := range l.origins {
		if err := httpapi.CheckOrigin(origin); err != nil {
			errs = append(errs, fmt.Errorf("--cors-origin %q: %w", origin, err))
		}
	}
	if l.memory != 0 && l.memory < minMemoryLimit {
		errs = append(errs, fmt.Errorf("--memory-limit %s: must be at least 128MiB", &l.memory))
	}
	if l.shutdown <= 0 || l.shutdown > maxShutdown {
		errs = append(errs, fmt.Errorf("--shutdown-timeout %v: must be positive and at most 1h", l.shutdown))
	}
	switch {
	case l.drainDelay < 0 || l.drainDelay > maxDrainDelay:
		errs = append(errs, fmt.Errorf("--drain-delay %v: must be 0 to 5m", l.drainDelay))
	case l.drainDelay >= l.shutdown:
		errs = append(errs, fmt.Errorf("--drain-delay %v: must be less than --shutdown-timeout (%v)", l.drainDelay, l.shutdown))
	}
	return errors.Join(errs...)
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// address is where HTTP will be served: known before recovery, because the chain rows
// tell others of it. Port 0 becomes a free port, held only for a moment.
func (l *listenFlags) address(ctx context.Context) (string, error) {
	host, port, err := net.SplitHostPort(l.http)
	if err != nil || port != "0" {
		return l.http, err
	}
	var lc net.ListenConfig
	free, err := lc.Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return "", fmt.Errorf("serve HTTP: %w; use another --http", err)
	}
	return free.Addr().String(), free.Close()
}

// advertised is the URL of this process for others.
func (l *listenFlags) advertised(address string, around *surroundings) string {
	if l.advertise != "" {
		return l.advertise
	}
	return around.scheme() + "://" + address
}

// withHostName replaces a wildcard host, so that identical writers advertise different addresses.
func withHostName(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host != "" && !net.ParseIP(host).IsUnspecified() {
		return address
	}
	if name, err := os.Hostname(); err == nil {
		return net.JoinHostPort(name, port)
	}
	return address
}

// surroundings stand around and beside a process's routes; each is nil where it is off.
type surroundings struct {
	guard   func(scope string, next http.Handler) http.Handler
	wrap    func(pattern string, next http.Handler) http.Handler
	metrics http.Handler
	logs    http.Handler
	tls     *tls.Config
	access  *openAccess
	origins []string
	schemas *schemas.Registry
	// address names the process in its status and, through named, its metrics. It is set before serving.
	address string
	named   func(address string)
	// parts run beside the server until it stops: a listener of another protocol, a push.
	parts []func(ctx context.Context) error
}

// surround makes what the flags ask for, before anything is served.
func (l *listenFlags) surround(log *slog.Logger, otherAddresses ...string) (*surroundings, error) {
	registry, err := l.registry.open()
	if err != nil {
		return nil, err
	}
	s := &surroundings{origins: l.origins, schemas: registry}
	at := reach{addresses: append(otherAddresses, l.http, l.advertisedHost()), remote: l.remote}
	return s, l.access.around(s, at, log)
}

// handler returns the routes with their middleware.
func (s *surroundings) handler(d httpapi.Deps) http.Handler {
	d.Guard, d.Wrap, d.Metrics, d.Logs, d.LogsForm = s.guard, s.wrap, s.metrics, s.logs, otlp.InForm
	d.Origins, d.ConvertOTLP = s.origins, otlprow.JSON
	d.NewDecoder = func(onlyTopic string) httpapi.SchemaDecoder { return schemas.NewDecoder(s.schemas, onlyTopic) }
	return s.access.withProfiles(httpapi.Handler(d))
}

// newBroker returns the broker of a server.
func (s *surroundings) newBroker(t *tier, role broker.Role, o broker.Options) (*broker.Broker, error) {
	if s.access != nil && s.access.tokens != nil {
		o.Tokens = s.access.tokens
	}
	o.Process.Address = func() string { return s.address }
	o.Reads = memlimit.Current().Reader()
	return broker.New(t.Node, role, o)
}

func (s *surroundings) scheme() string {
	if s.tls != nil {
		return "https"
	}
	return "http"
}

// httpService is a process that serves until it is told to stop.
type httpService struct {
	flags    *listenFlags
	around   *surroundings
	log      *slog.Logger
	listener net.Listener
	handler  http.Handler
	stopping stopping
	parts    []func(ctx context.Context) error
	// leave hands shards to other writers while requests are still served; nil: nothing.
	leave func(ctx context.Context)
	// flush publishes what requests wait for, while they drain; nil: nothing.
	flush func(ctx context.Context) error
	// finish comes last, when no request and no part is left; nil: nothing.
	finish func(ctx context.Context) error
}

// stopping tells those who serve that the process is on its way out.
type stopping struct {
	unready chan struct{} // closed: /readyz fails
	drains  chan struct{} // closed: what never ends by itself ends now
}

func newStopping() stopping { return stopping{make(chan struct{}), make(chan struct{})} }

// readiness answers /readyz on the way out, and leaves the rest to the routes.
func (s stopping) readiness(routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-s.unready:
			if r.URL.Path == "/readyz" {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = io.WriteString(w, `{"status":503,"code":"not-ready","title":"not ready","detail":"the process is stopping"}`+"\n")
				return
			}
		default:
		}
		routes.ServeHTTP(w, r)
	})
}

// serveHTTP runs until ctx ends or a part fails, then stops in order: not ready, no more
// requests, no more parts, then what finish does. All of that, and the closing of what was
// opened, has --shutdown-timeout (wayout.go).
func serveHTTP(ctx context.Context, h *httpService) error {
	if h.flags.out == nil {
		h.flags.out = newWayOut(h.flags.shutdown, h.log)
	}
	h.flags.out.step("serving")
	h.flags.access.say(h.log, h.listener.Addr().String())
	h.around.address = h.flags.advertised(withHostName(h.listener.Addr().String()), h.around)
	if h.around.named != nil {
		h.around.named(h.around.address)
	}
	server := h.around.access.newHTTPServer(h.stopping.readiness(console.Handler(h.handler)), h.log)
	if h.around.tls != nil {
		h.listener = tls.NewListener(h.listener, h.around.tls)
	}
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := server.Serve(h.listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve HTTP: %w", err)
		}
		return nil
	})
	var own sync.WaitGroup
	parting, part := context.WithCancel(context.WithoutCancel(ctx))
	defer part()
	for _, run := range slices.Concat(h.parts, h.around.parts) {
		own.Add(1)
		g.Go(func() error {
			defer own.Done()
			return run(parting)
		})
	}
	g.Go(func() error {
		<-running.Done()
		return h.stop(ctx, server, func() func() { part(); return own.Wait })
	})
	return g.Wait()
}

// stop is the way out. A crash in it loses nothing: the next start goes on from the disk.
func (h *httpService) stop(ctx context.Context, server *http.Server, endParts func() (wait func())) error {
	out := h.flags.out
	bound, cancel := context.WithDeadline(context.WithoutCancel(ctx), out.begin())
	defer cancel()
	close(h.stopping.unready)
	h.log.Info("stopping", "drain_delay", h.flags.drainDelay, "at_most", h.flags.shutdown)
	noticed := time.After(h.flags.drainDelay)
	if h.leave != nil {
		out.step("handing shards to other writers")
		h.leave(bound)
	}
	if ctx.Err() != nil && h.flags.drainDelay > 0 { // asked to: others have to notice. A fault has no time for that.
		select {
		case <-noticed:
		case <-bound.Done():
		}
	}
	close(h.stopping.drains)
	out.step("waiting for requests in flight")
	wait := endParts() // they drain beside the server
	err := out.leave(h.drain(bound, server))
	out.step("waiting for background tasks")
	wait() // after it nobody opens another writer
	if h.finish != nil {
		out.step("publishing pending rows and releasing leases")
		err = errors.Join(err, out.leave(h.finish(bound)))
	}
	return err
}

// drainTime is how long requests may go on once no new ones are taken.
const drainTime = 10 * time.Second

// drain lets requests finish for a while, then cuts them: clients that only hold
// a connection must not hold up the publish. Appends that wait for a shared acknowledgement get it, since
// the writer flushes meanwhile. It takes half of what is left at most: what comes after it
// gives up leases, and has to find time for that beside a bucket that hangs.
func (h *httpService) drain(ctx context.Context, server *http.Server) error {
	most := drainTime
	if by, bounded := ctx.Deadline(); bounded {
		most = min(most, time.Until(by)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	var g errgroup.Group
	g.Go(func() error {
		if h.flush != nil {
			_ = h.flush(ctx) // what it could not do, finish does or reports
		}
		return nil
	})
	g.Go(func() error {
		defer cancel() // nobody waits for the flush any more: finish publishes, shard by shard
		if err := server.Shutdown(ctx); err != nil {
			return httpapi.Close(server)
		}
		return nil
	})
	return g.Wait()
}
