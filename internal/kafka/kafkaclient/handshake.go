package kafkaclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// handshakeError is a failure of TLS on a connection that the broker accepted.
type handshakeError struct{ error }

func (e handshakeError) Error() string { return "TLS handshake: " + e.error.Error() }
func (e handshakeError) Unwrap() error { return e.error }

func (c Connection) dialer(timeout time.Duration) dialFunc {
	if c.Dial != nil {
		return c.Dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil || c.TLS == nil {
			return conn, err
		}
		secured := tls.Client(conn, c.tlsFor(host))
		if err := secured.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, handshakeError{err}
		}
		return secured, nil
	}
}

// tlsFor replaces Go's verification with one that checks host names as Kafka's clients do.
func (c Connection) tlsFor(host string) *tls.Config {
	config := c.TLS.Clone()
	config.ServerName = cmp.Or(config.ServerName, host)
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		// Go always offers every suite of TLS 1.3.
		if suites := config.CipherSuites; suites != nil && !slices.Contains(suites, state.CipherSuite) {
			return fmt.Errorf("the server chose %s, which ssl.cipher.suites does not list", tls.CipherSuiteName(state.CipherSuite))
		}
		if c.TLS.InsecureSkipVerify {
			return nil
		}
		return c.verifyServer(state.PeerCertificates, config.ServerName)
	}
	return config
}

func (c Connection) verifyServer(presented []*x509.Certificate, host string) error {
	leaf, intermediates := *presented[0], x509.NewCertPool()
	for _, certificate := range presented[1:] {
		intermediates.AddCert(certificate)
	}
	options := x509.VerifyOptions{Roots: c.TLS.RootCAs, Intermediates: intermediates}
	if c.TLS.Time != nil {
		options.CurrentTime = c.TLS.Time()
	}
	chains, err := leaf.Verify(options)
	if err != nil || c.anyHostName {
		return err
	}
	// Java and OpenSSL use the common name of a certificate without DNS names. Verify has not checked it against name constraints.
	if len(leaf.DNSNames) == 0 && !slices.ContainsFunc(chains[0], constrainsNames) {
		leaf.DNSNames = []string{leaf.Subject.CommonName}
	}
	return leaf.VerifyHostname(host)
}

func constrainsNames(c *x509.Certificate) bool {
	return len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains) > 0
}
