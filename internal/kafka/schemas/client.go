package schemas

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/textfile"
)

const maxResponseBytes = 4 * maxSourceBytes // JSON escapes the schema's text

var (
	errUnreachable = errors.New("the registry is unreachable")
	errSlow        = errors.New("the registry did not respond in time")
	errCertificate = errors.New("the registry's certificate is not trusted")
	errResponse    = errors.New("the registry's response is not valid")
	errUnknown     = errors.New("the registry has no such schema")
)

// client sends requests to one registry. It follows no redirect and uses no proxy.
type client struct {
	base      string // without credentials
	user      *url.Userinfo
	transport http.RoundTripper
}

// CheckURL validates a registry's URL, without reading its CA file. Errors never contain the URL.
func CheckURL(address string) error {
	_, err := parseURL(address)
	return err
}

func parseURL(address string) (*url.URL, error) {
	errForm := errors.New("use a URL like https://USER:PASSWORD@registry:8081, and percent-encode special characters in the password")
	u, err := url.Parse(address)
	if err != nil {
		return nil, errForm
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	namesServer := isHTTP && u.Hostname() != ""
	splitPassword := u.Fragment != "" || strings.Contains(u.Path+u.RawQuery, "@")
	if !namesServer || splitPassword {
		return nil, errForm
	}
	if u.RawQuery == "" {
		return u, nil
	}
	query, err := url.ParseQuery(u.RawQuery)
	oneParameter := err == nil && len(query) == 1
	oneCAFile := len(query["ca"]) == 1 && query.Get("ca") != ""
	onlyCA := oneParameter && oneCAFile
	if !onlyCA || u.Scheme != "https" {
		return nil, errors.New("the only parameter is ca=FILE, which needs https")
	}
	return u, nil
}

func openClient(address string) (*client, error) {
	u, err := parseURL(address)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if file := u.Query().Get("ca"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read the CA file: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if err := textfile.AddCertificates(config.RootCAs, pem); err != nil {
			return nil, fmt.Errorf("the CA file %q: %w", file, err)
		}
	}
	return &client{
		base: u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"),
		user: u.User,
		transport: &http.Transport{
			TLSClientConfig: config, TLSHandshakeTimeout: lookupTimeout, MaxResponseHeaderBytes: 64 << 10,
			MaxIdleConnsPerHost: maxLookups, IdleConnTimeout: 30 * time.Second,
		},
	}, nil
}

func (c *client) get(ctx context.Context, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+path, nil)
	if err != nil {
		return nil, errUnreachable
	}
	request.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json")
	if c.user != nil {
		password, _ := c.user.Password()
		request.SetBasicAuth(c.user.Username(), password)
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, transportError(ctx, err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
	switch {
	case err != nil:
		return nil, transportError(ctx, err)
	case response.StatusCode == http.StatusNotFound:
		return nil, errUnknown
	case response.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("the registry returned HTTP %d", response.StatusCode)
	case len(body) > maxResponseBytes:
		return nil, errLargeSchema
	}
	return body, nil
}

// transportError replaces an error that names the registry's address.
func transportError(ctx context.Context, err error) error {
	var untrusted *tls.CertificateVerificationError
	switch {
	case errors.As(err, &untrusted):
		return errCertificate
	case ctx.Err() != nil:
		return errSlow
	}
	return errUnreachable
}
