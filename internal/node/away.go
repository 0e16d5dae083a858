package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/miniostore"
	"github.com/strandline/strandline/objstore/s3store"
)

// awayPatience is how long a start waits for one of several buckets of a set. One
// that responds at all does so in milliseconds.
const awayPatience = 10 * time.Second

// awayEvery is how often a bucket that was unreachable at startup is probed. Each probe
// delays the call that starts it.
const awayEvery = 5 * time.Second

var errAway = fmt.Errorf("no response within %v", awayPatience)

// awayPause is how long the call that starts a probe waits for it, so that a bucket that accepts
// connections and never responds does not block calls that the other buckets can serve.
const awayPause = time.Second

// away is a bucket of a set that was unreachable at startup. The others may have all the rows,
// and copies of slots to it stay pending, as in a later outage. Its calls fail as unavailable
// until it responds with the right deployment ID, so a row that only it has is unavailable,
// not lost. Close cancels a probe in flight.
type away struct {
	objstore.Driver // made without a request
	// hold checks that the bucket is usable and belongs to this deployment, and returns its capabilities.
	hold func(ctx context.Context, d objstore.Driver) (objstore.Capabilities, error)
	log  *slog.Logger // nil disables logging

	primary bool // the first bucket of its class; see deferChecks

	life context.Context // of probes
	end  context.CancelFunc
	work sync.WaitGroup // the probe in flight

	checked atomic.Pointer[Node] // what the latest probe has measured; see storeForChecks

	here    atomic.Bool
	mu      sync.Mutex // all below; here is set under it, too
	met     []metFunc
	can     objstore.Capabilities // valid once here is set
	next    time.Time
	err     error         // of the latest probe
	looking chan struct{} // closed when the probe in flight ends; nil if there is none
}

// metFunc prepares a bucket before its first use.
type metFunc = func(ctx context.Context, d objstore.Driver, can objstore.Capabilities) error

// newAway wraps a bucket that failed with err at startup.
func newAway(ctx context.Context, d objstore.Driver, err error, log *slog.Logger) *away {
	a := &away{Driver: d, log: log, err: err, next: time.Now().Add(awayEvery)}
	a.life, a.end = context.WithCancel(context.WithoutCancel(ctx)) // slots published during a graceful shutdown are copied too
	return a
}

// onceMet runs do before the bucket's first use: during a probe, and again in the next one if
// it fails. If the bucket is already in use, do runs at once.
func (a *away) onceMet(ctx context.Context, do metFunc) error {
	a.mu.Lock()
	here, can := a.here.Load(), a.can
	if !here {
		a.met = append(a.met, do)
	}
	a.mu.Unlock()
	if !here {
		return nil
	}
	return do(ctx, a.Driver, can)
}

// Close waits for the probe in flight.
func (a *away) Close() error {
	a.mu.Lock() // no probe starts after this
	a.end()
	a.mu.Unlock()
	a.work.Wait()
	return a.Driver.Close()
}

// reach returns nil once the bucket has passed its checks.
func (a *away) reach(ctx context.Context) error {
	if a.here.Load() {
		return nil
	}
	looking := a.begin()
	if looking == nil {
		return a.unmet()
	}
	pause := time.NewTimer(awayPause)
	defer pause.Stop()
	select {
	case <-looking:
	case <-pause.C:
	case <-ctx.Done():
		return fmt.Errorf("%w: %s: %w", objstore.ErrUnavailable, a.Name(), context.Cause(ctx))
	}
	return a.unmet()
}

// begin starts a probe if one is due and none is in flight.
func (a *away) begin() chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.here.Load() || a.looking != nil || time.Now().Before(a.next) || a.life.Err() != nil {
		return nil
	}
	looking := make(chan struct{})
	a.looking = looking
	a.work.Go(func() { a.look(looking) })
	return looking
}

func (a *away) unmet() error {
	if a.here.Load() {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// look probes the bucket once.
func (a *away) look(looking chan struct{}) {
	limit, every := awayPatience, awayEvery
	if a.primary {
		limit = deferredLimit
	}
	a.checked.Store(nil)
	ctx, cancel := withGrowingLimit(a.life, func() time.Duration { return a.extend(limit) })
	defer cancel()
	err := a.meet(ctx)
	outage := errors.Is(err, objstore.ErrUnavailable)
	if a.primary && err != nil {
		err = primaryError(a.Name(), err)
		if outage = errors.Is(err, witness.ErrUnchecked); outage {
			every = deferredEvery
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	defer close(looking)
	switch {
	case err == nil:
		a.say(slog.LevelInfo, "a bucket that was unreachable at startup is now in use", nil)
	case !outage && !told(a.err, err):
		a.say(slog.LevelError, "a bucket that was unreachable at startup failed its checks and is not used", err)
	}
	a.looking, a.err, a.next = nil, err, time.Now().Add(every)
}

func (a *away) meet(ctx context.Context) error {
	can, err := a.hold(ctx, a.Driver)
	if err != nil {
		return err
	}
	for done := 0; ; done++ {
		do := a.owed(done, can)
		if do == nil {
			return nil
		}
		if err := do(ctx, a.Driver, can); err != nil {
			return err
		}
	}
}

// owed returns the preparation that follows the first done ones. If none is pending, it returns
// nil and puts the bucket in use.
func (a *away) owed(done int, can objstore.Capabilities) metFunc {
	a.mu.Lock()
	defer a.mu.Unlock()
	if done < len(a.met) {
		return a.met[done]
	}
	a.can = can
	a.here.Store(true)
	return nil
}

func told(before, now error) bool { return before != nil && before.Error() == now.Error() }

func (a *away) say(level slog.Level, text string, err error) {
	if a.log == nil {
		return
	}
	args := []any{"store", a.Name()}
	if err != nil {
		args = append(args, "error", err)
	}
	a.log.Log(context.Background(), level, text, args...)
}

func (a *away) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	if err := a.reach(ctx); err != nil {
		return objstore.Info{}, err
	}
	return a.Driver.Put(ctx, key, body, size, opts)
}

func (a *away) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if err := a.reach(ctx); err != nil {
		return nil, objstore.Info{}, err
	}
	return a.Driver.Get(ctx, key, r, ifMatch)
}

func (a *away) Head(ctx context.Context, key string) (objstore.Info, error) {
	if err := a.reach(ctx); err != nil {
		return objstore.Info{}, err
	}
	return a.Driver.Head(ctx, key)
}

func (a *away) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	if err := a.reach(ctx); err != nil {
		return objstore.Page{}, err
	}
	return a.Driver.List(ctx, prefix, startAfter, token, limit)
}

func (a *away) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	if err := a.reach(ctx); err != nil {
		return nil, err
	}
	return a.Driver.Delete(ctx, keys)
}

func (a *away) CreateUpload(ctx context.Context, key string, meta map[string]string) (string, error) {
	if err := a.reach(ctx); err != nil {
		return "", err
	}
	return a.Driver.CreateUpload(ctx, key, meta)
}

func (a *away) ListUploads(ctx context.Context, prefix string) ([]objstore.Upload, error) {
	if err := a.reach(ctx); err != nil {
		return nil, err
	}
	return a.Driver.ListUploads(ctx, prefix)
}

func (a *away) Abort(ctx context.Context, key, id string) error {
	if err := a.reach(ctx); err != nil {
		return err
	}
	return a.Driver.Abort(ctx, key, id)
}

// Parts belong to an upload that CreateUpload made, so the bucket is in use by then. No process
// completes or continues the upload of an earlier one.

// awayOf returns a Store's bucket if it was unreachable at startup, also through the object cache.
func awayOf(s *objstore.Store) (*away, bool) {
	d := s.Driver()
	if cached, is := d.(CachedDriver); is {
		if inner, is := cached.Uncached().(unclosed); is {
			d = inner.Driver
		}
	}
	a, is := d.(*away)
	return a, is
}

func isAway(s *objstore.Store) bool {
	a, is := awayOf(s)
	return is && !a.here.Load()
}

// opener opens the i-th bucket of a class. In an existing deployment it may be unreachable,
// unless it is the only one of its class, or the first one and the process writes. A writer
// also starts without a first bucket that its disk last used.
func (c *Config) opener(n *Node, spec ClassSpec, m Mode) func(ctx context.Context, i int) (objstore.Driver, error) {
	return func(ctx context.Context, i int) (driver objstore.Driver, err error) {
		raw := spec.URLs[i]
		mayBeAway := len(spec.URLs) > 1 && (m == ModeCold || m == ModeWrite && c.Patient && i > 0)
		var primary string
		if i == 0 && !strings.HasPrefix(raw, "file:") {
			primary = n.lastUsed.Primaries[spec.Class]
		}
		optional := mayBeAway || primary != ""
		prefetches := !optional && m == ModeCold && (c.Stream != "" || c.AllShards)
		awaited := "the store " + objstore.Shown(raw) + " to respond"
		if prefetches { // the catalog says what to fetch
			awaited = "the catalog and " + awaited
		}
		err = c.waiting(awaited, func() (err error) {
			switch {
			case optional:
				driver, err = c.openOrAway(ctx, n, spec.Class, raw, primary)
			case prefetches:
				driver, err = c.openPrefetching(ctx, n, spec.Class, raw)
			default:
				driver, err = c.Credentials.OpenDriver(ctx, raw, m)
			}
			return err
		})
		return driver, err
	}
}

// openOrAway is OpenDriver for one of several buckets of a class, of which the others are
// enough for a while. If primary is set, it is for the first one, which must have that name.
func (c *Config) openOrAway(ctx context.Context, n *Node, class, raw, primary string) (objstore.Driver, error) {
	opening, cancel := context.WithCancelCause(ctx)
	// Not before: a driver may renew its credentials under the context it was opened with.
	n.OnClose(func() error { cancel(nil); return nil })
	limit := awayPatience
	if len(n.deferred) > 0 {
		limit = outagePatience
	}
	patience := time.AfterFunc(limit, func() { cancel(errAway) })
	defer patience.Stop()
	driver, err := c.Credentials.OpenDriver(opening, raw, ModeCold)
	if !errors.Is(err, objstore.ErrUnavailable) || ctx.Err() != nil {
		return driver, err
	}
	dialled, derr := c.Credentials.dial(ctx, raw)
	if derr != nil {
		return nil, errors.Join(err, derr)
	}
	if primary != "" && dialled.Name() != primary {
		return nil, errors.Join(fmt.Errorf("%w; this writer can start during an outage only with the store it last used, %s", err, primary), dialled.Close())
	}
	a := newAway(ctx, dialled, err, c.Logger)
	if primary != "" {
		c.deferChecks(n, class, a)
		return a, nil
	}
	a.hold = func(ctx context.Context, d objstore.Driver) (objstore.Capabilities, error) {
		store, err := a.storeForChecks(n.Catalog, d)
		if err != nil {
			return objstore.Capabilities{}, err
		}
		return c.held(ctx, n, class, store)
	}
	a.say(slog.LevelWarn, "a bucket is unreachable; continuing with the others and copying to it when it returns", err)
	return a, nil
}

// held runs the startup checks: the bucket must belong to this deployment and be usable.
func (c *Config) held(ctx context.Context, n *Node, class string, store *objstore.Store) (_ objstore.Capabilities, err error) {
	classes := objstore.Classes{class: {store}}
	if err := check.Verify(ctx, n.Catalog, classes); err != nil {
		return objstore.Capabilities{}, err
	}
	if c.Check != nil {
		err = c.Check(ctx, classes, c.use)
	}
	return store.Capabilities(), err
}

// dial makes the driver of a bucket that does not respond.
func (c Credentials) dial(ctx context.Context, raw string) (objstore.Driver, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, Usagef("%s: %q is not a URL", advice.Store, objstore.Shown(raw))
	}
	switch u.Scheme {
	case "minio":
		cfg, err := miniostore.ParseURL(raw)
		if err != nil {
			return nil, Usagef("%s: %w", advice.Store, err)
		}
		cfg.Credentials = c.sourceFor(raw)
		return miniostore.Dial(ctx, cfg)
	case "s3":
		cfg, err := s3store.ParseURL(raw)
		if err != nil {
			return nil, Usagef("%s: %w", advice.Store, err)
		}
		cfg.Credentials = c.sourceFor(raw)
		return s3store.Dial(ctx, cfg)
	case "file": // a directory cannot be temporarily unreachable
		return nil, errAway
	default:
		scheme, err := registeredScheme(raw)
		if err != nil {
			return nil, err
		}
		return scheme.Dial(ctx, raw, c.sourceFor(raw))
	}
}

// answering returns the buckets that responded. A class without one is an error. Classes with
// a deferred primary are left out.
func answering(classes objstore.Classes) (objstore.Classes, error) {
	out := objstore.Classes{}
	for class, set := range classes {
		if isDeferred(set) {
			continue
		}
		var errs []error
		for _, s := range set {
			if a, is := awayOf(s); is {
				if err := a.unmet(); err != nil {
					errs = append(errs, err)
					continue
				}
			}
			out[class] = append(out[class], s)
		}
		if len(out[class]) == 0 {
			return nil, errors.Join(errs...)
		}
	}
	return out, nil
}
