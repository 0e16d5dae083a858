package direct

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// probeReuse is how long the result of a probe is reused.
const probeReuse = time.Second

// Remote returns the broker.Options.Remote of a command that reads.
func (r *Router) Remote(deployment segment.UUID) *httpapi.Remote {
	return &httpapi.Remote{Transport: toWriters{router: r}, Deployment: deployment}
}

// toWriters sends a command's reads to writers, with its credentials. A writer that refuses those, or
// cannot serve, counts as unreachable, because the bucket may have all rows.
type toWriters struct {
	router *Router
	// servesAll means that the writer's response is the command's result, even if it is a 401 or 403.
	servesAll bool
}

func (t toWriters) RoundTrip(req *http.Request) (*http.Response, error) {
	address := addressOf(req.URL)
	resp, err := t.send(req, address)
	if err == nil {
		return resp, nil
	}
	if !errors.Is(req.Context().Err(), context.Canceled) {
		t.router.lastFailure.Store(&failure{address, err})
	}
	if errors.Is(err, localtier.ErrNotOwner) {
		return nil, err
	}
	return nil, errors.New(err.Error()) // a client would not retry after a TLS error
}

// addressOf returns the address of the writer that a request is for, which can have a path.
func addressOf(u *url.URL) string {
	path, _, _ := strings.Cut(strings.TrimSuffix(u.EscapedPath(), "/healthz"), "/v1/")
	return u.Scheme + "://" + u.Host + path
}

func (t toWriters) send(req *http.Request, address string) (*http.Response, error) {
	r := t.router
	limited, err := r.probeForRead(req.Context(), address)
	if err != nil {
		return nil, err
	}
	omitsStreams := limited && selectsManyStreams(req.URL)
	if omitsStreams && !t.servesAll {
		return nil, fmt.Errorf("%w without limits; %s", ErrNeedsToken, r.TokenHint)
	}
	cfg, err := r.Caller()
	if err != nil {
		return nil, err
	}
	req = req.Clone(req.Context())
	if err := authorize(req, &cfg); err != nil {
		return nil, err
	}
	resp, err := cfg.HTTP.Transport.RoundTrip(req)
	if err != nil {
		return nil, r.explainUnanswered(err)
	}
	if err := t.refusal(resp); err != nil {
		return nil, errors.Join(err, resp.Body.Close())
	}
	if omitsStreams {
		r.WarnLimited()
	}
	return resp, nil
}

// refusal returns an error for a response that is no result of the request.
func (t toWriters) refusal(resp *http.Response) error {
	isDenial := resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden
	switch status := resp.StatusCode; {
	case status == http.StatusMisdirectedRequest:
		return localtier.ErrNotOwner
	case isDenial && !t.servesAll:
		return fmt.Errorf("%w that allows this request; %s", ErrNeedsToken, t.router.TokenHint)
	case status >= http.StatusBadGateway:
		return fmt.Errorf("it responded with %s; see strandline status", resp.Status)
	}
	return nil
}

// selectsManyStreams reports whether a writer filters a request by the token's limits instead of refusing it.
func selectsManyStreams(u *url.URL) bool {
	_, route, _ := strings.Cut(u.EscapedPath(), "/v1/")
	return route == "rows" || route == "streams" || (route == "cursors" || route == "groups") && u.Query().Get("stream") == ""
}

// probeResult is the last probe of one writer.
type probeResult struct {
	mu      sync.Mutex // held during a probe
	at      time.Time
	limited bool
	err     error
}

// probeForRead is probe with the read scope. It reuses a recent result.
func (r *Router) probeForRead(ctx context.Context, address string) (limited bool, _ error) {
	cfg, err := r.Caller()
	if err != nil {
		return false, err
	}
	stored, _ := r.probes.LoadOrStore(address, new(probeResult))
	last := stored.(*probeResult)
	last.mu.Lock()
	defer last.mu.Unlock()
	if time.Since(last.at) >= probeReuse {
		// The probe must not have the request's trace, which records whether that request was sent.
		probing, cancel := context.WithCancel(context.Background())
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		last.limited, last.err = r.probe(probing, cfg, address, access.Read)
		if ctx.Err() == nil {
			last.at = time.Now()
		}
	}
	return last.limited, last.err
}

// failure is why a writer could not be asked.
type failure struct {
	address string
	cause   error
}

// ExplainIncomplete adds why a writer could not be asked to an error about its rows. The broker
// names the cause only for a read of one stream or shard.
func (r *Router) ExplainIncomplete(err error) error {
	failed := r.lastFailure.Load()
	if failed == nil || !chainread.IsAny(err, broker.ErrUnpublished, client.ErrIncomplete) {
		return err
	}
	if _, unusable := r.Caller(); unusable != nil {
		return unusable
	}
	if strings.Contains(err.Error(), failed.cause.Error()) {
		return err
	}
	return fmt.Errorf("%w; cannot query the writer at %s: %s", err, failed.address, failed.cause.Error())
}
