package direct

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// ownerCheckEvery is how long the result of a search for the owner is reused.
const ownerCheckEvery = time.Second

// ownerFirst is the transport of a command that reads without a server. It sends each request to
// the running writer, which has the unpublished rows. If there is none to ask, it serves the
// request from the catalog and bucket, which fails if that may omit rows.
type ownerFirst struct {
	router      *Router
	origins     Origins
	remote      client.Config
	cold        http.RoundTripper
	warnLimited func()
	limited     atomic.Bool // the writer treats the token as limited

	mu      sync.Mutex
	checked time.Time
	owner   *url.URL // nil if there is none to ask
	cause   error    // why a running one cannot be asked
	needed  bool     // the bucket and the mirror may lack rows
}

// Origins returns the chains that a command reads, in order of preference.
type Origins func(context.Context, *broker.Session) ([]broker.Origin, error)

// OfStream selects a stream's chain.
func OfStream(stream string) Origins {
	return func(ctx context.Context, s *broker.Session) ([]broker.Origin, error) {
		return []broker.Origin{s.Origin(ctx, stream)}, nil
	}
}

// OfChain selects one chain.
func OfChain(c segment.Chain) Origins {
	return func(ctx context.Context, s *broker.Session) ([]broker.Origin, error) {
		return []broker.Origin{s.ShardOrigin(ctx, broker.ShardRef{Shard: c.Shard, Epoch: c.Epoch})}, nil
	}
}

// OfAllStreams selects the chains that a listing would miss.
func OfAllStreams(ctx context.Context, s *broker.Session) ([]broker.Origin, error) {
	return s.Incomplete(ctx)
}

// OfAllShards selects every chain of the epoch.
func OfAllShards(ctx context.Context, s *broker.Session) (origins []broker.Origin, _ error) {
	for shard := range segment.Shard(s.Shards()) {
		origins = append(origins, s.ShardOrigin(ctx, broker.ShardRef{Shard: shard}))
	}
	return origins, nil
}

// AsksOwner reports whether Reader would try to ask the owner of some shard of the epoch.
func (r *Router) AsksOwner(ctx context.Context) bool {
	origins, err := OfAllShards(ctx, r.Session)
	return err != nil || slices.ContainsFunc(origins, r.asks)
}

func (r *Router) asks(o broker.Origin) bool {
	if r.PreferOwner {
		return o.Term == 0 && !o.Published
	}
	return !o.Complete()
}

// ExplainIncomplete adds to a client.ErrIncomplete why Reader could not ask the owner.
func (r *Router) ExplainIncomplete(err error) error {
	cause := r.unasked.Load()
	if cause == nil || !errors.Is(err, client.ErrIncomplete) {
		return err
	}
	return fmt.Errorf("%w; %s", err, (*cause).Error())
}

// Reader returns a client that prefers the running owner of the selected chains. warnLimited reports
// that the writer has omitted what the token does not cover.
func (r *Router) Reader(origins Origins, warnLimited func()) (*client.Client, error) {
	cfg, err := r.Caller()
	if err != nil {
		return nil, err
	}
	cfg.HTTP = &http.Client{Transport: &ownerFirst{router: r, origins: origins, remote: cfg, cold: r.local(), warnLimited: warnLimited}}
	cfg.URL, cfg.Patience, cfg.WaitForServer, cfg.OnRetry = localURL, r.Patience, true, nil
	return client.New(cfg)
}

// RoundTrip implements http.RoundTripper. All requests of the reading commands can be repeated.
func (o *ownerFirst) RoundTrip(r *http.Request) (*http.Response, error) {
	owner, cause := o.find(r.Context())
	if owner != nil {
		resp, err := o.send(r, owner)
		if err == nil && o.limited.Load() && selectsManyStreams(r.URL) {
			o.warnLimited()
		}
		if err == nil || r.Context().Err() != nil {
			return resp, err
		}
		cause = err
		o.mu.Lock()
		o.checked = time.Time{}
		o.mu.Unlock()
	}
	if cause != nil && r.Context().Err() == nil {
		o.router.unasked.Store(&cause)
	}
	if q := r.URL.Query(); q.Has("follow") || q.Has("wait") {
		return o.untilOwner(r)
	}
	return o.cold.RoundTrip(r)
}

// selectsManyStreams reports whether a writer filters a request by the token's limits instead of refusing it.
func selectsManyStreams(u *url.URL) bool {
	return u.Path == "/v1/rows" || u.Path == "/v1/streams" || (u.Path == "/v1/cursors" || u.Path == "/v1/groups") && u.Query().Get("stream") == ""
}

// send returns an error for a response that the bucket is a better substitute for.
func (o *ownerFirst) send(r *http.Request, owner *url.URL) (_ *http.Response, err error) {
	out := r.Clone(r.Context())
	if out.URL, err = url.Parse(owner.String() + r.URL.RequestURI()); err != nil {
		return nil, err
	}
	if out.Host = ""; r.GetBody != nil {
		if out.Body, err = r.GetBody(); err != nil {
			return nil, err
		}
	}
	resp, err := roundTripUntil(o.remote.HTTP.Transport, out, errOwnerFrozen, func(ctx context.Context) bool {
		return o.frozenAndReplaced(ctx, owner)
	})
	if err != nil {
		return nil, fmt.Errorf("cannot query the writer at %s: %w", owner, err)
	}
	if resp.StatusCode == http.StatusMisdirectedRequest || resp.StatusCode >= http.StatusBadGateway {
		return nil, errors.Join(fmt.Errorf("the writer at %s responded with %s; see strandline status", owner, resp.Status), resp.Body.Close())
	}
	return resp, nil
}

var errOwnerFrozen = errors.New("it has stopped responding, and the shard has moved")

// frozenAndReplaced reports whether a writer lets a probe time out, and all rows can be read without it.
func (o *ownerFirst) frozenAndReplaced(ctx context.Context, owner *url.URL) bool {
	began := time.Now()
	if _, err := o.router.probe(ctx, o.remote, owner.String(), access.Read); err == nil || time.Since(began) < probeTime {
		return false
	}
	current, _ := o.find(ctx)
	if current == nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		return !o.needed
	}
	return current.String() != owner.String()
}

var errOwnerStarted = errors.New("the shard's owner can be queried again")

// untilOwner serves a waiting request from the bucket, and interrupts it once a writer can be
// asked. The client then resumes after its last row.
func (o *ownerFirst) untilOwner(r *http.Request) (*http.Response, error) {
	return roundTripUntil(o.cold, r, errOwnerStarted, func(ctx context.Context) bool {
		owner, _ := o.find(ctx)
		return owner != nil
	})
}

// roundTripUntil polls a condition, and interrupts the request or its response with a cause once it holds.
func roundTripUntil(t http.RoundTripper, r *http.Request, cause error, holds func(context.Context) bool) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		wakeup.Poll{Every: ownerCheckEvery}.Repeat(ctx, func() {
			if holds(ctx) {
				cancel(cause)
			}
		})
	})
	stop := func() { cancel(nil); watcher.Wait() }
	resp, err := t.RoundTrip(r.WithContext(ctx))
	if err == nil && ctx.Err() != nil {
		err = errors.Join(context.Cause(ctx), resp.Body.Close())
	}
	if err != nil {
		stop()
		return nil, err
	}
	resp.Body = stoppingBody{resp.Body, stop}
	return resp, nil
}

type stoppingBody struct {
	io.ReadCloser
	stop func()
}

func (b stoppingBody) Close() error {
	defer b.stop()
	return b.ReadCloser.Close()
}

// find returns a writer to ask. Without one, it returns why a running writer that is needed cannot be asked.
func (o *ownerFirst) find(ctx context.Context) (*url.URL, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.checked) >= ownerCheckEvery {
		if o.owner, o.cause = o.search(ctx); ctx.Err() == nil {
			o.checked = time.Now()
		}
	}
	return o.owner, o.cause
}

func (o *ownerFirst) search(ctx context.Context) (_ *url.URL, cause error) {
	o.needed = true
	if err := o.router.Session.Refresh(ctx); err != nil {
		return nil, err
	}
	origins, err := o.origins(ctx, o.router.Session.As(broker.Caller{}))
	if err != nil {
		return nil, err
	}
	o.needed = slices.ContainsFunc(origins, func(origin broker.Origin) bool { return !origin.Complete() })
	failed := map[string]error{} // by owner
	for _, origin := range origins {
		if !o.router.asks(origin) || !origin.Leased || origin.Owner == "" {
			continue
		}
		if failed[origin.Owner] == nil {
			address := strings.TrimSuffix(origin.Owner, "/")
			limited, err := o.router.probe(ctx, o.remote, address, access.Read)
			if err == nil {
				o.limited.Store(limited)
				return url.Parse(address)
			}
			failed[origin.Owner] = fmt.Errorf("cannot query the writer at %s: %w", address, err)
		}
		if !origin.Complete() {
			cause = failed[origin.Owner]
		}
	}
	return nil, cause
}
