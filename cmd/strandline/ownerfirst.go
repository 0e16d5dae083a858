package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/protocol/httpapi"
	"github.com/strandline/strandline/internal/protocol/inproc"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/segment"
)

// ownerCheckEvery is how long the result of a search for the owner is reused.
const ownerCheckEvery = time.Second

// ownerFirst is the transport of a command that reads a data directory. It sends each request to
// the running writer, which has the unpublished rows. If there is none to ask, it serves the
// request from the catalog and bucket, and warns if that may omit rows.
type ownerFirst struct {
	broker  *broker.Broker
	origins originsFunc
	remote  http.RoundTripper
	cold    http.RoundTripper
	warn    func(cause error)
	// warnLimited reports that the writer has omitted what the token does not cover.
	warnLimited func()
	limited     atomic.Bool // the writer treats the token as limited

	mu      sync.Mutex
	checked time.Time
	owner   *url.URL // nil if there is none to ask
	cause   error    // why not; nil if the bucket has every row
}

// originsFunc returns the chains that a command reads, in order of preference.
type originsFunc func(context.Context, *broker.Session) ([]broker.Origin, error)

func ofStream(stream string) originsFunc {
	return func(ctx context.Context, s *broker.Session) ([]broker.Origin, error) {
		return []broker.Origin{s.Origin(ctx, stream)}, nil
	}
}

func ofChain(c segment.Chain) originsFunc {
	return func(ctx context.Context, s *broker.Session) ([]broker.Origin, error) {
		return []broker.Origin{s.ShardOrigin(ctx, broker.ShardRef{Shard: c.Shard, Epoch: c.Epoch})}, nil
	}
}

func ofAllStreams(ctx context.Context, s *broker.Session) ([]broker.Origin, error) {
	return s.Incomplete(ctx)
}

// ownerFirstClient returns a client for an opened deployment. Only a data directory asks the owner.
func (a *app) ownerFirstClient(t *tier, top catalog.Topology, tg target, origins originsFunc) (*client.Client, error) {
	if tg.backend.cold() {
		return catalogClient(t, top)
	}
	cfg, err := a.clientConfig(&tg.at.caller)
	if err != nil {
		return nil, err
	}
	b, err := commandBroker(t, top)
	if err != nil {
		return nil, err
	}
	routes := httpapi.Handler(httpapi.Deps{Broker: b})
	cfg.HTTP = &http.Client{Transport: &ownerFirst{
		broker: b, origins: origins, remote: cfg.HTTP.Transport, cold: inproc.Transport{Handler: routes}, warn: a.warnIncomplete,
		warnLimited: sync.OnceFunc(func() {
			fmt.Fprintln(a.err, "strandline: warning: the token is limited, so the running writer omits other streams and cursors; to see all, use a token without limits")
		}),
	}}
	cfg.URL, cfg.Patience, cfg.WaitForServer, cfg.OnRetry = "http://catalog", followPatience, true, nil
	return client.New(cfg)
}

// withReader is withTarget for a command that should see unpublished rows.
func (a *app) withReader(ctx context.Context, tg target, mode node.Mode, origins originsFunc, f func(*client.Client) error) (err error) {
	if tg.at.server != "" || tg.backend.cold() {
		return a.withTarget(ctx, tg, mode, f)
	}
	t, err := tg.backend.open(ctx, mode)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	top, err := epochOf(tops, 0)
	if err != nil {
		return err
	}
	c, err := a.ownerFirstClient(t, top, tg, origins)
	if err != nil {
		return err
	}
	return f(c)
}

// warnIncomplete prints its warning once per command.
func (a *app) warnIncomplete(cause error) {
	if !a.warnedIncomplete.Swap(true) {
		fmt.Fprintf(a.err, "strandline: warning: recent rows may be missing: %s\n", printable.Text(cause.Error()))
	}
}

// RoundTrip implements http.RoundTripper. All requests of the reading commands can be repeated.
func (o *ownerFirst) RoundTrip(r *http.Request) (*http.Response, error) {
	owner, cause := o.find(r.Context(), r.Header)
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
		o.warn(cause)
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
	resp, err := o.remote.RoundTrip(out)
	if err != nil {
		return nil, fmt.Errorf("cannot query the writer at %s: %w", owner, err)
	}
	if resp.StatusCode == http.StatusMisdirectedRequest || resp.StatusCode >= http.StatusBadGateway {
		return nil, errors.Join(fmt.Errorf("the writer at %s responded with %s; see strandline status", owner, resp.Status), resp.Body.Close())
	}
	return resp, nil
}

var errOwnerStarted = errors.New("the shard's owner can be queried again")

// untilOwner serves a waiting request from the bucket, and interrupts it once a writer can be
// asked. The client then resumes after its last row.
func (o *ownerFirst) untilOwner(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	header := r.Header.Clone()
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(ownerCheckEvery):
			}
			if owner, _ := o.find(ctx, header); owner != nil {
				cancel(errOwnerStarted)
			}
		}
	})
	stop := func() { cancel(nil); watcher.Wait() }
	resp, err := o.cold.RoundTrip(r.WithContext(ctx))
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

// find returns a writer to ask. Without one, it returns why rows may be missing, if they may.
func (o *ownerFirst) find(ctx context.Context, header http.Header) (*url.URL, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.checked) >= ownerCheckEvery {
		if o.owner, o.cause = o.search(ctx, header); ctx.Err() == nil {
			o.checked = time.Now()
		}
	}
	return o.owner, o.cause
}

func (o *ownerFirst) search(ctx context.Context, header http.Header) (_ *url.URL, cause error) {
	if err := o.broker.Refresh(ctx); err != nil {
		return nil, err
	}
	origins, err := o.origins(ctx, o.broker.As(broker.Caller{}))
	if err != nil {
		return nil, err
	}
	failed := map[string]error{} // by owner
	for _, origin := range origins {
		var why error
		switch {
		case origin.Term != 0, origin.Published:
			continue
		case !origin.Leased:
			why = fmt.Errorf("the writer of shard %d stopped before it uploaded everything; restart it, or see strandline status", origin.Chain.Shard)
		case origin.Owner == "":
			why = fmt.Errorf("the writer of shard %d has no address, so it is probably a program that embeds Strandline; its rows appear once they are uploaded", origin.Chain.Shard)
		case failed[origin.Owner] != nil:
			why = failed[origin.Owner]
		default:
			address := strings.TrimSuffix(origin.Owner, "/")
			limited, err := probeWriter(ctx, o.remote, o.broker.Deployment(), address, access.Read, header)
			if err == nil {
				o.limited.Store(limited)
				return url.Parse(address)
			}
			why = fmt.Errorf("cannot query the writer at %s: %w", address, err)
			failed[origin.Owner] = why
		}
		if !origin.Complete() {
			cause = why
		}
	}
	return nil, cause
}

// probeWriter checks that a writer responds in time and accepts the token. After a crash, a server of
// another deployment may be listening at its address. With the read scope, it also reports a limited token.
func probeWriter(ctx context.Context, remote http.RoundTripper, deployment segment.UUID, address, scope string, header http.Header) (limited bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/v1/shards", http.NoBody)
	if err != nil {
		return false, err
	}
	req.Header["Authorization"] = header["Authorization"]
	resp, err := remote.RoundTrip(req)
	if err != nil {
		return false, asked(err)
	}
	defer func() { _ = resp.Body.Close() }() // only the header matters
	switch theirs := resp.Header.Get(httpapi.DeploymentHeader); {
	case theirs != "" && theirs != deployment.String():
		return false, errors.New("that address now serves another deployment; see strandline status")
	case resp.StatusCode == http.StatusForbidden && theirs != "" && scope != access.Read: // the request itself is checked later
	case resp.StatusCode == http.StatusForbidden && theirs != "" && !strings.Contains(resp.Header.Get("WWW-Authenticate"), "insufficient_scope"):
		return true, nil
	case resp.StatusCode == http.StatusForbidden && scope != access.Read:
		return false, fmt.Errorf("it requires a token with the read and %s scopes; set --token-from or %s", scope, tokenVariable)
	case resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusForbidden:
		return false, fmt.Errorf("it requires a token with the %s scope; set --token-from or %s", scope, tokenVariable)
	case resp.StatusCode != http.StatusOK:
		return false, fmt.Errorf("it responded with %s; see strandline status", resp.Status)
	}
	return false, nil
}
