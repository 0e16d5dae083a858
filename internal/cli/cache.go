package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/console"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/objcache/instance"
	"github.com/strandline/strandline/internal/server"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/objstore"
)

// cacheFlags are the knobs of one instance of the object cache.
type cacheFlags struct {
	listen string
	access accessFlags
	watch  telemetryFlags
	remote bool
	stores []string
	bytes  sizeFlag
	config instance.Config
}

func (a *serverCommands) cacheCommand() *cobra.Command {
	f := &cacheFlags{}
	cmd := &cobra.Command{
		Use:   "cache",
		Short: "Run a disk cache for reads from the bucket",
		Long: "Serves processes that list it in --object-cache-instances. Cached ranges are verified on every hit and evicted when " +
			"their object is deleted. You can stop or empty the cache at any time; clients fall back to the bucket.\n\n" +
			"Client tokens need the view or read scope, and also admin for auditor and up. Without --token-file or --tls-client-ca, anyone " +
			"who can reach --listen can read and delete objects in these buckets.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.cache(cmd.Context(), f) },
	}
	fs := cmd.Flags()
	f.bytes = instance.DefaultBytes
	fs.StringVar(&f.listen, "listen", "127.0.0.1:8091", "HTTP listen address")
	fs.BoolVar(&f.remote, "allow-remote", false, "allow a non-loopback address without authentication or TLS; anyone who can connect may be able to read and delete objects")
	f.access.register(fs)
	f.watch.register(fs)
	fs.StringVar(&f.config.Dir, "cache-dir", "", "directory for cached data; use one per instance")
	fs.Var(&f.bytes, "cache-bytes", "maximum cache size, at least 64MiB")
	fs.DurationVar(&f.config.MaxAge, "max-age", instance.DefaultMaxAge, "maximum age of a cached range; limits how long data stays readable if the cache misses a delete")
	fs.StringArrayVar(&f.stores, "store", nil, "buckets of a storage class, as CLASS=URL[,URL…]; repeat for each class")
	a.check("cache", func() error { _, err := f.validate(); return err })
	return cmd
}

// validate reports every fault at once.
func (f *cacheFlags) validate() ([]node.ClassSpec, error) {
	f.config.Bytes = int64(f.bytes)
	errs := []error{f.config.Validate(), f.access.validate(), f.access.checkProfiles("--listen", f.listen), f.watch.validate()}
	if f.bytes == 0 {
		errs = append(errs, errors.New("--cache-bytes 0: must be 64MiB or more"))
	}
	if f.config.MaxAge == 0 {
		errs = append(errs, errors.New("--max-age 0: must be positive"))
	}
	if _, _, err := net.SplitHostPort(f.listen); err != nil {
		errs = append(errs, fmt.Errorf("--listen %q: use HOST:PORT", f.listen))
	} else if !f.remote {
		errs = append(errs, f.access.exposed("--listen", f.listen))
	}
	if len(f.stores) == 0 {
		errs = append(errs, errors.New("--store CLASS=URL is required"))
	}
	specs, err := node.ParseClasses(f.stores)
	errs = append(errs, err)
	if err := errors.Join(errs...); err != nil {
		return nil, usage("%w", err)
	}
	return specs, nil
}

func (a *serverCommands) cache(ctx context.Context, f *cacheFlags) (err error) {
	specs, err := f.validate()
	if err != nil {
		return err
	}
	log, err := a.logger()
	if err != nil {
		return err
	}
	f.config.Logger, f.config.Keys = log, node.Immutable
	t := &tier{Node: &node.Node{}}
	defer func() { err = closing(err, t) }()
	buckets, err := openBuckets(ctx, t, specs)
	if err != nil {
		return err
	}
	if err := f.watch.start(ctx, "cache", t, log); err != nil {
		return err
	}
	open, err := f.access.open(reach{addresses: []string{f.listen}, remote: f.remote}, log)
	if err != nil {
		return err
	}
	t.OnClose(open.Close)
	c, err := f.openInstance(open, buckets)
	if err != nil {
		return err
	}
	t.OnClose(c.Close)
	listener, err := a.listenForRanges(f, open)
	if err != nil {
		return err
	}
	src := t.watched()
	src.Cache, src.Ready = c.Stats, func() error { return nil }
	t.watch.Watch(src)
	t.watch.SetAddress(withHostName(listener.Addr().String()))
	surviveHangups()
	t.measureRequests(health.CacheRequests, func() string { return withHostName(listener.Addr().String()) }, nil)
	routes := open.withProfiles(withFigures(c.Handler(), t, f.config.Guard))
	err = serveCache(ctx, open.newHTTPServer(console.Handler(routes), log), listener)
	log.Info("stopped", "stats", c.Stats())
	return err
}

// openInstance opens the directory, which one process at a time may have.
func (f *cacheFlags) openInstance(open *openAccess, buckets map[string]*objstore.Store) (*instance.Cache, error) {
	if open.tokens != nil {
		f.config.Guard = open.tokens.Guard
	}
	c, err := instance.Open(f.config, buckets)
	if errors.Is(err, instance.ErrLocked) {
		return nil, &exitError{code: exitFenced, err: err}
	}
	return c, err
}

// listenForRanges listens once the directory is open, and says where.
func (a *serverCommands) listenForRanges(f *cacheFlags, open *openAccess) (net.Listener, error) {
	listener, err := net.Listen("tcp", f.listen)
	if err != nil {
		return nil, fmt.Errorf("serve HTTP: %w; use another --listen", err)
	}
	f.access.say(f.config.Logger, listener.Addr().String())
	scheme := "http"
	if cfg := open.httpTLS(); cfg != nil {
		listener, scheme = tls.NewListener(listener, cfg), "https"
	}
	a.sayListening(scheme, listener.Addr())
	return listener, nil
}

// openBuckets opens the stores and names each as its clients do, by its stamp.
func openBuckets(ctx context.Context, t *tier, specs []node.ClassSpec) (map[string]*objstore.Store, error) {
	if err := t.OpenBuckets(ctx, specs, node.ModeRead); err != nil {
		return nil, err
	}
	buckets := map[string]*objstore.Store{}
	for _, spec := range specs {
		set := t.Classes[spec.Class]
		for _, store := range set {
			id, err := node.BucketID(ctx, store, spec.Class, len(set) == 1)
			if err != nil {
				return nil, err
			}
			buckets[id] = store
		}
	}
	return buckets, nil
}

// withFigures adds the metrics and the request rates to an instance's routes.
func withFigures(routes http.Handler, t *tier, guard func(string, http.Handler) http.Handler) http.Handler {
	metrics, requests := t.watch.Metrics(), http.Handler(http.HandlerFunc(t.serveRequests))
	if guard != nil {
		metrics, requests = guard(httpapi.ScopeRead, metrics), guard(httpapi.ScopeRead, requests)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	mux.Handle("GET /v1/requests", requests)
	mux.Handle("/", routes)
	return mux
}

// requestTimeout is for requests to come in whole: a thousand keys at most.
const requestTimeout = 30 * time.Second

// serveCache serves until ctx ends. Reads that are cut then are finished by their
// clients at the bucket.
func serveCache(ctx context.Context, listening *http.Server, l net.Listener) error {
	listening.ReadTimeout = requestTimeout
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := listening.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve HTTP: %w", err)
		}
		return nil
	})
	g.Go(func() error {
		<-running.Done()
		bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), server.DrainTime)
		defer cancel()
		if err := listening.Shutdown(bound); err != nil {
			return listening.Close()
		}
		return nil
	})
	return g.Wait()
}
