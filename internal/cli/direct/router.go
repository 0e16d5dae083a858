package direct

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/access"
)

const (
	localURL  = "http://catalog"
	probeTime = 3 * time.Second // limits the wait for a writer that may be stuck
)

// Router gives a command the same client calls with and without a running writer.
type Router struct {
	Session   *broker.Session               // of a broker with RoleCommand
	Caller    func() (client.Config, error) // loads the credentials for calls to writers
	Warnings  client.Config                 // has the callbacks for the clients of this process
	Explain   func(error) error             // adds the next step to a failed call
	TokenHint string                        // how the user supplies a token
	Patience  time.Duration                 // of the clients of this process
	// FixedSnapshot means that the catalog never changes; see httpapi.NoRetry.
	FixedSnapshot bool
	// PreferOwner means that a running owner is asked even if it has no local rows.
	PreferOwner bool
	// WarnLimited reports that a writer has omitted what the token does not cover.
	WarnLimited func()

	probes      sync.Map                // of *probeResult, by address
	lastFailure atomic.Pointer[failure] // see ExplainIncomplete
}

func (r *Router) local() http.RoundTripper {
	routes := httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: r.Session.Broker})}
	if r.FixedSnapshot {
		return httpapi.NoRetry{RoundTripper: routes}
	}
	return routes
}

// Local returns a client that uses only the catalog and bucket.
func (r *Router) Local() (*client.Client, error) { return r.newClient(localURL, r.local(), r.Patience) }

func (r *Router) newClient(address string, transport http.RoundTripper, patience time.Duration) (*client.Client, error) {
	cfg := r.Warnings
	cfg.URL, cfg.HTTP = address, &http.Client{Transport: transport}
	cfg.Patience, cfg.PartitionTxn = patience, httpapi.ExplicitTxn
	return client.New(cfg)
}

// Admin runs f at an owner. If that is unreachable or refuses the token, served is false and err is the cause.
func (r *Router) Admin(ctx context.Context, owner string, f func(*client.Client) error) (served bool, err error) {
	cfg, err := r.Caller()
	if err != nil {
		return false, CredentialsError{err}
	}
	cfg.URL = strings.TrimSuffix(owner, "/")
	if _, err := r.probe(ctx, cfg, cfg.URL, access.Admin); err != nil {
		return false, err
	}
	named := *cfg.HTTP
	named.Transport, cfg.HTTP = asLocalUser{cfg.HTTP.Transport}, &named
	c, err := client.New(cfg)
	if err != nil {
		return false, err
	}
	err = r.Explain(f(c))
	return !errors.Is(err, client.ErrForbidden) && !errors.Is(err, client.ErrUnreachable), err
}

// asLocalUser lets a writer record the same name as the command itself would.
type asLocalUser struct{ http.RoundTripper }

func (u asLocalUser) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(httpapi.LocalUserHeader, url.PathEscape(journal.LocalAccount()))
	return u.RoundTripper.RoundTrip(r)
}

// ErrNeedsToken means that a writer responds, but refuses the command's token.
var ErrNeedsToken = errors.New("it requires a token")

// CredentialsError means that the command's own token or TLS settings keep it from calling a writer.
type CredentialsError struct{ Err error }

func (e CredentialsError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e CredentialsError) Unwrap() error { return e.Err }

// NeedsCredentials reports whether Admin failed for lack of the right credentials. That is no
// evidence that the writer is down.
func NeedsCredentials(cause error) bool {
	_, unusable := errors.AsType[CredentialsError](cause)
	return unusable || chainread.IsAny(cause, ErrNeedsToken, client.ErrForbidden)
}

// explainUnanswered tells a failed TLS handshake from a writer that does not respond.
func (r *Router) explainUnanswered(err error) error {
	op, onSocket := errors.AsType[*net.OpError](err)
	if isAlert := onSocket && op.Op == "remote error"; isAlert {
		return CredentialsError{fmt.Errorf("%w; check --client-cert and --client-key", err)}
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return CredentialsError{r.Explain(err)}
	}
	return r.Explain(err)
}

// authorize adds the command's token to a request, if it has one.
func authorize(req *http.Request, cfg *client.Config) error {
	if cfg.Token == nil {
		return nil
	}
	token, err := cfg.Token(req.Context())
	if err != nil {
		return CredentialsError{err}
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return nil
}

// probe checks that a writer responds in time and accepts the token. After a crash, a server of
// another deployment may be listening at its address. With the read scope, it also reports a limited token.
func (r *Router) probe(ctx context.Context, cfg client.Config, address, scope string) (limited bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/v1/shards", http.NoBody)
	if err != nil {
		return false, err
	}
	if err := authorize(req, &cfg); err != nil {
		return false, err
	}
	resp, err := cfg.HTTP.Transport.RoundTrip(req)
	if err != nil {
		return false, r.explainUnanswered(err)
	}
	defer func() { _ = resp.Body.Close() }() // only the header matters
	switch theirs := resp.Header.Get(httpapi.DeploymentHeader); {
	case theirs != "" && theirs != r.Session.Deployment().String():
		return false, errors.New("that address now serves another deployment; see strandline status")
	case resp.StatusCode == http.StatusForbidden && theirs != "" && scope != access.Read: // the request itself is checked later
	case resp.StatusCode == http.StatusForbidden && theirs != "" && !strings.Contains(resp.Header.Get("WWW-Authenticate"), "insufficient_scope"):
		return true, nil
	case resp.StatusCode == http.StatusForbidden && scope != access.Read:
		return false, fmt.Errorf("%w with the read and %s scopes; %s", ErrNeedsToken, scope, r.TokenHint)
	case resp.StatusCode == http.StatusUnauthorized && req.Header.Get("Authorization") != "":
		return false, fmt.Errorf("%w, and this one is unknown or has expired; %s", ErrNeedsToken, r.TokenHint)
	case resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusForbidden:
		return false, fmt.Errorf("%w with the %s scope; %s", ErrNeedsToken, scope, r.TokenHint)
	case resp.StatusCode != http.StatusOK:
		return false, fmt.Errorf("it responded with %s; see strandline status", resp.Status)
	}
	return false, nil
}
