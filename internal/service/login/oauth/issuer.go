package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

const (
	// fetchTimeout keeps an issuer that hangs from blocking later refreshes.
	fetchTimeout = 10 * time.Second
	// maxResponseBytes fits hundreds of keys with their certificate chains.
	maxResponseBytes = 1 << 20
)

var errInsecure = errors.New("the OIDC issuer must use https unless it is on loopback")

// issuer downloads signing keys.
type issuer struct {
	url    string
	client *http.Client
}

func newIssuer(address string) (*issuer, error) {
	// These errors do not quote the URL, which may contain a password.
	parsed, err := url.Parse(address)
	if err != nil || parsed.Hostname() == "" {
		return nil, errors.New("the OIDC issuer is not a URL; use the iss claim of its tokens, such as https://login.example.com")
	}
	if parsed.User != nil || parsed.RawQuery != "" || parsed.Fragment != "" {
		return nil, errors.New("the OIDC issuer's URL has credentials, a query or a fragment; use the iss claim of its tokens")
	}
	guard := guardedTransport{
		allowLoopbackHTTP: parsed.Scheme == "http",
		// Fetches are too rare to keep connections open for.
		next: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	}
	if !guard.allows(parsed) {
		return nil, fmt.Errorf("%w; change %q", errInsecure, address)
	}
	return &issuer{url: address, client: &http.Client{Transport: guard}}, nil
}

// fetchKeys repeats discovery each time, because the keys' URL may change.
func (i *issuer) fetchKeys(ctx context.Context) (keySet, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, i.client), i.url)
	if err != nil {
		return nil, fmt.Errorf("fetch the discovery document: %w", err)
	}
	var discovered oidc.ProviderConfig
	if err := provider.Claims(&discovered); err != nil {
		return nil, fmt.Errorf("read the discovery document: %w", err)
	}
	keys, err := i.download(ctx, discovered.JWKSURL)
	if err != nil {
		return nil, fmt.Errorf("fetch keys from jwks_uri %q: %w", discovered.JWKSURL, err)
	}
	return keys, nil
}

func (i *issuer) download(ctx context.Context, address string) (keySet, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Cache-Control", "no-cache")
	response, err := i.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.NewDecoder(response.Body).Decode(&document); err != nil {
		return nil, err
	}
	if document.Keys == nil {
		return nil, errors.New(`the response has no "keys" array`)
	}
	return signingKeys(document.Keys), nil
}

// signingKeys skips keys that it cannot use, as section 5 of RFC 7517 recommends.
func signingKeys(published []json.RawMessage) keySet {
	var keys keySet
	for _, raw := range published {
		var key jose.JSONWebKey
		if err := key.UnmarshalJSON(raw); err != nil {
			continue
		}
		signs := key.Use == "" || key.Use == "sig"
		if signs && key.IsPublic() {
			keys = append(keys, key)
		}
	}
	return keys
}

// guardedTransport applies the https rule and the size limit to every request,
// including redirects. It also keeps error pages out of the log.
type guardedTransport struct {
	allowLoopbackHTTP bool
	next              http.RoundTripper
}

func (g guardedTransport) allows(target *url.URL) bool {
	if target.Scheme == "https" {
		return true
	}
	host := target.Hostname()
	loopback := host == "localhost" || net.ParseIP(host).IsLoopback()
	return g.allowLoopbackHTTP && loopback
}

func (g guardedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if !g.allows(request.URL) {
		return nil, errInsecure
	}
	response, err := g.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusBadRequest {
		_ = response.Body.Close()
		return nil, fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponseBytes)
	return response, nil
}
