package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/strandline/strandline/internal/base/printable"
)

const (
	tokenTimeout = 15 * time.Second
	// unknownLifetime is assumed for a token whose response has no expires_in.
	unknownLifetime = 30 * time.Second
)

// tokenSource shares one access token among the connections to a cluster.
type tokenSource struct {
	config clientcredentials.Config
	client *http.Client

	mu      sync.Mutex
	token   string
	renewAt time.Time
}

// newTokenSource requires a valid TokenURL.
func newTokenSource(config clientcredentials.Config, endpoint Connection) *tokenSource {
	address, _ := url.Parse(config.TokenURL)
	return &tokenSource{config: config, client: &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: endpoint.tlsFor(address.Hostname()), DisableKeepAlives: true},
		// A redirect could take the secret to another host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (s *tokenSource) get(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, s.client), tokenTimeout)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.renewAt) {
		return s.token, nil
	}
	token, err := s.config.Token(ctx)
	if err != nil {
		return "", newTokenError(err)
	}
	lifetime := unknownLifetime
	if !token.Expiry.IsZero() {
		lifetime = time.Until(token.Expiry)
	}
	s.token, s.renewAt = token.AccessToken, time.Now().Add(lifetime/2)
	return s.token, nil
}

// tokenError omits the endpoint's URL and response, which can have secrets.
type tokenError struct {
	reason    string
	temporary bool
}

func (e tokenError) Error() string { return "requesting an OAuth token: " + e.reason }

// Temporary tells kgo and Cluster.Retry whether to try again.
func (e tokenError) Temporary() bool { return e.temporary }

var standardOAuthErrors = []string{"invalid_request", "invalid_client", "invalid_grant", "invalid_scope", "unauthorized_client", "unsupported_grant_type"}

func newTokenError(err error) tokenError {
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := refusal.Response.StatusCode
		reason := fmt.Sprint("the endpoint returned status ", status)
		if slices.Contains(standardOAuthErrors, refusal.ErrorCode) {
			reason += " (" + refusal.ErrorCode + ")"
		}
		return tokenError{reason, status >= http.StatusInternalServerError || status == http.StatusTooManyRequests}
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		return tokenError{printable.Name(request.Err.Error()), Temporary(request.Err)}
	}
	return tokenError{reason: "the response has no access token"}
}
