package oauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

var (
	errInsecure = errors.New("the OIDC issuer must use https unless it is on loopback")
	errRedirect = errors.New("a request with a token does not follow redirects; set --kafka-oidc-keys to the final URL")
)

// issuer downloads signing keys.
type issuer struct {
	cfg               Config
	allowLoopbackHTTP bool
}

func newIssuer(cfg Config) (*issuer, error) {
	// These errors do not quote the URL, which may contain a password.
	parsed, err := url.Parse(cmp.Or(cfg.Keys, cfg.Issuer))
	plainURL := err == nil && parsed.Hostname() != "" && parsed.User == nil && parsed.Fragment == ""
	discovers := cfg.Keys == ""
	if !discovers && !plainURL {
		return nil, errors.New("--kafka-oidc-keys is not a valid URL, or has credentials or a fragment; use an https URL or a file's path")
	}
	if discovers && (!plainURL || parsed.RawQuery != "") {
		return nil, errors.New("--kafka-oidc-issuer is not a URL, or has credentials, a query or a fragment; if it is the iss claim of the tokens, also set --kafka-oidc-keys")
	}
	guard := guardedTransport{allowLoopbackHTTP: parsed.Scheme == "http"}
	if !guard.allows(parsed) {
		return nil, fmt.Errorf("%w; correct --kafka-oidc-issuer, or set --kafka-oidc-keys to an https URL or a file", errInsecure)
	}
	return &issuer{cfg: cfg, allowLoopbackHTTP: guard.allowLoopbackHTTP}, nil
}

// fetchKeys repeats discovery and reads its files each time, because all of them may change.
func (i *issuer) fetchKeys(ctx context.Context) (keySet, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	client, err := i.newClient()
	if err != nil {
		return nil, err
	}
	address := i.cfg.Keys
	if address == "" {
		if address, err = i.discover(ctx, client); err != nil {
			return nil, fmt.Errorf("fetch the discovery document: %w; if the issuer has none that matches its tokens, set --kafka-oidc-keys", err)
		}
	}
	keys, err := i.download(ctx, client, address)
	if err != nil {
		return nil, fmt.Errorf("fetch keys from %q: %w", address, err)
	}
	return keys, nil
}

func (i *issuer) newClient() (*http.Client, error) {
	// Fetches are too rare to keep connections open for.
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if i.cfg.CAFile != "" {
		roots, err := readAuthorities(i.cfg.CAFile)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	client := &http.Client{Transport: guardedTransport{i.allowLoopbackHTTP, transport}}
	if i.cfg.TokenFile != "" {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return errRedirect }
	}
	return client, nil
}

func (i *issuer) discover(ctx context.Context, client *http.Client) (keysURL string, _ error) {
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, client), i.cfg.Issuer)
	if err != nil {
		return "", err
	}
	var discovered oidc.ProviderConfig
	err = provider.Claims(&discovered)
	return discovered.JWKSURL, err
}

func (i *issuer) download(ctx context.Context, client *http.Client, address string) (keySet, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Cache-Control", "no-cache")
	if i.cfg.TokenFile != "" {
		token, err := readToken(i.cfg.TokenFile)
		if err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	return decodeKeys(response.Body)
}

func decodeKeys(r io.Reader) (keySet, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.NewDecoder(r).Decode(&document); err != nil {
		return nil, err
	}
	if document.Keys == nil {
		return nil, errors.New(`the document has no "keys" array`)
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
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, fmt.Errorf("%w; put a private CA in --kafka-oidc-ca", err)
	}
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusBadRequest {
		_ = response.Body.Close()
		return nil, statusError(response.StatusCode)
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponseBytes)
	return response, nil
}

func statusError(status int) error {
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		return fmt.Errorf("HTTP status %d; if the keys need a bearer token, check --kafka-oidc-keys-token-from", status)
	}
	return fmt.Errorf("HTTP status %d", status)
}
