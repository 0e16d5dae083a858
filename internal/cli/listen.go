package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/console"
	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/schemas"
	"github.com/strandline/strandline/internal/otlp"
	"github.com/strandline/strandline/internal/otlp/otlpconvert"
	"github.com/strandline/strandline/internal/server"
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
	out        *server.Shutdown // of the service that runs; within makes it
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
	f.Var(&l.registry, "schema-registry", registryHelp)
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
	d.Origins, d.ConvertOTLP = s.origins, otlpconvert.JSON
	d.Export, d.ExportBytes = exportsource.Serve, exportsource.TableBytes
	d.NewDecoder = decodersOf(s.schemas)
	return s.access.withProfiles(httpapi.Handler(d))
}

// newBroker returns the broker of a server.
func (s *surroundings) newBroker(t *tier, role broker.Role, o broker.Options) (*broker.Broker, error) {
	if s.access != nil && s.access.tokens != nil {
		o.Tokens = s.access.tokens
	}
	o.Process.Address = func() string { return s.address }
	o.Process.Requests = t.requests
	o.Reads = memlimit.Current().Reader()
	return broker.New(t.Node, role, o)
}

func (s *surroundings) scheme() string {
	if s.tls != nil {
		return "https"
	}
	return "http"
}

// serve completes h from the flags and the surroundings, and runs it.
func (l *listenFlags) serve(ctx context.Context, around *surroundings, h *server.HTTP, routes http.Handler) error {
	if l.out == nil {
		l.out = server.NewShutdown(l.shutdown, h.Logger)
	}
	address := h.Listener.Addr().String()
	l.access.say(h.Logger, address)
	around.address = l.advertised(withHostName(address), around)
	if around.named != nil {
		around.named(around.address)
	}
	if around.tls != nil {
		h.Listener = tls.NewListener(h.Listener, around.tls)
	}
	h.Server = around.access.newHTTPServer(h.Stopping.Readiness(console.Handler(routes)), h.Logger)
	h.Shutdown, h.DrainDelay, h.Parts = l.out, l.drainDelay, slices.Concat(h.Parts, around.parts)
	return h.Run(ctx)
}

// within runs a service, and bounds its end by --shutdown-timeout.
func (l *listenFlags) within(ctx context.Context, log *slog.Logger, service func() error) error {
	logMemoryLimit(log)
	l.out = server.NewShutdown(l.shutdown, log)
	err := l.out.Bound(ctx, service)
	if _, timedOut := errors.AsType[*server.TimeoutError](err); timedOut {
		return &exitError{code: exitUnavailable, err: err}
	}
	return err
}

// closing closes the tier as the last step of a shutdown.
func (l *listenFlags) closing(err error, t *tier) error {
	l.out.Step("closing the catalog and the buckets")
	return closing(err, t)
}
