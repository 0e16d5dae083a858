package oauth

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/strandline/strandline/internal/base/textfile"
)

// errNoKeySet is the fault of a key file that is readable but invalid. Such a file lists no key.
var errNoKeySet = errors.New("not a JSON Web Key Set")

// keySource returns the issuer's current keys.
type keySource func(context.Context) (keySet, error)

// newKeySource reads no file and makes no request.
func newKeySource(cfg Config) (keySource, error) {
	if path, ok := cfg.keyFile(); ok {
		if cfg.CAFile != "" || cfg.TokenFile != "" {
			return nil, errors.New("--kafka-oidc-keys names a file; remove --kafka-oidc-ca and --kafka-oidc-keys-token-from, or use a URL")
		}
		return func(context.Context) (keySet, error) { return readKeys(path) }, nil
	}
	if cfg.TokenFile != "" && cfg.Keys == "" { // a discovery document must not choose who gets the token
		return nil, errors.New("--kafka-oidc-keys-token-from needs a URL in --kafka-oidc-keys")
	}
	source, err := newIssuer(cfg)
	if err != nil {
		return nil, err
	}
	return source.fetchKeys, nil
}

// keyFile also accepts the file: URLs that Kafka uses.
func (cfg Config) keyFile() (path string, ok bool) {
	if rest, isURL := strings.CutPrefix(cfg.Keys, "file:"); isURL {
		return strings.TrimPrefix(rest, "//"), true
	}
	return cfg.Keys, cfg.Keys != "" && !strings.Contains(cfg.Keys, "://")
}

// CheckFiles reports the configured files that are missing or invalid.
func (cfg Config) CheckFiles() error {
	var keysErr, caErr, tokenErr error
	if path, ok := cfg.keyFile(); ok {
		_, keysErr = readKeys(path)
	}
	if cfg.CAFile != "" {
		_, caErr = readAuthorities(cfg.CAFile)
	}
	if cfg.TokenFile != "" {
		_, tokenErr = readToken(cfg.TokenFile)
	}
	return errors.Join(keysErr, caErr, tokenErr)
}

func readKeys(path string) (keySet, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("--kafka-oidc-keys: %w", err)
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(textfile.NewReader(io.LimitReader(file, maxResponseBytes)))
	if err != nil {
		return nil, fmt.Errorf("--kafka-oidc-keys: %w", err)
	}
	keys, err := decodeKeys(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("--kafka-oidc-keys: %s is %w: %w", path, errNoKeySet, err)
	}
	return keys, nil
}

func readAuthorities(path string) (*x509.CertPool, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--kafka-oidc-ca: %w", err)
	}
	roots := x509.NewCertPool()
	if err := textfile.AddCertificates(roots, text); err != nil {
		return nil, fmt.Errorf("--kafka-oidc-ca: %s: %w", path, err)
	}
	return roots, nil
}

func readToken(path string) (string, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("--kafka-oidc-keys-token-from: %w", err)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("--kafka-oidc-keys-token-from: %s: %w", path, err)
	}
	return strings.TrimSpace(text), nil
}
