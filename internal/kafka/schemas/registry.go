package schemas

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/strandline/strandline/internal/server/memlimit"
)

const (
	lookupTimeout    = 5 * time.Second // for a schema with all its references
	lookupsPerSecond = 50
	maxLookups       = 4 // at once
	maxDecodes       = 4 // at once, on at most half of the cores

	schemaTTL  = 10 * time.Minute // an ID changes its meaning only if the registry is reset
	failureTTL = 10 * time.Second

	cachedFailures = 4096
)

var errBusy = errors.New("the server is busy with other schemas")

// Registry is a schema registry with its caches. It is safe for concurrent use.
type Registry struct {
	client *client
	// Failures have their own cache, so that they never evict a schema.
	schemas, failures cache
	// outage is the last failure to reach the registry. No lookup starts until it expires.
	outage atomic.Pointer[outcome]

	flights                       singleflight.Group
	rate                          *rate.Limiter
	fetching, compiling, decoding chan struct{}
}

// Open reads the CA file that the URL names, if any. It does not contact the registry.
func Open(address string) (*Registry, error) {
	c, err := openClient(address)
	if err != nil {
		return nil, err
	}
	return &Registry{
		client:    c,
		schemas:   newCache(memlimit.Current().Schemas()),
		failures:  newCache(cachedFailures),
		rate:      rate.NewLimiter(lookupsPerSecond, 2*lookupsPerSecond),
		fetching:  make(chan struct{}, maxLookups),
		compiling: make(chan struct{}, 1),
		decoding:  make(chan struct{}, min(max(runtime.GOMAXPROCS(0)/2, 1), maxDecodes)),
	}, nil
}

func (r *Registry) cached(key lookupKey) (outcome, bool) {
	if found, ok := r.schemas.get(key); ok {
		return found, true
	}
	if outage := r.outage.Load(); outage != nil && outage.valid() {
		return *outage, true
	}
	return r.failures.get(key)
}

// lookup shares one load among concurrent callers, so the load does not end with ctx.
func (r *Registry) lookup(ctx context.Context, key lookupKey) (*schema, error) {
	if ctx.Err() != nil {
		return nil, errBusy
	}
	done := r.flights.DoChan(fmt.Sprint(key), func() (any, error) {
		if found, ok := r.cached(key); ok {
			return found.schema, found.err
		}
		s, err := r.load(key)
		r.remember(key, s, err)
		return s, err
	})
	select {
	case result := <-done:
		return result.Val.(*schema), result.Err
	case <-ctx.Done():
		return nil, errBusy
	}
}

func (r *Registry) load(key lookupKey) (*schema, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	if r.rate.Wait(ctx) != nil {
		return nil, errBusy
	}
	return limited(ctx, r.fetching, errBadSchema, func() (*schema, error) {
		if err := r.client.checkSubject(ctx, key); err != nil {
			return nil, err
		}
		sources, err := r.client.sources(ctx, key.id)
		if err != nil {
			return nil, err
		}
		return limited(ctx, r.compiling, errBadSchema, func() (*schema, error) { return compile(ctx, sources) })
	})
}

func (r *Registry) remember(key lookupKey, s *schema, err error) {
	failure := outcome{err: err, weight: 1, expires: time.Now().Add(failureTTL)}
	switch {
	case err == nil:
		r.schemas.entries.Set(key, outcome{schema: s, weight: s.weight, expires: time.Now().Add(schemaTTL)})
	case errors.Is(err, errUnreachable), errors.Is(err, errSlow), errors.Is(err, errCertificate):
		r.outage.Store(&failure)
	default:
		r.failures.entries.Set(key, failure)
	}
}
