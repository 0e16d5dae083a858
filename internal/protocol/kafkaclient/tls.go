package kafkaclient

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

func newTLS(s Properties) (c *tls.Config, err error) {
	c = &tls.Config{}
	if c.RootCAs, err = trustStore(s); err != nil {
		return nil, err
	}
	if c.Certificates, err = keyStore(s); err != nil {
		return nil, err
	}
	if c.MinVersion, c.MaxVersion, err = tlsVersions(s); err != nil {
		return nil, err
	}
	switch algorithm, set := s["ssl.endpoint.identification.algorithm"]; {
	case set && algorithm == "":
		c.InsecureSkipVerify, c.VerifyConnection = true, verifyWithoutHostName(c.RootCAs)
	case set && !strings.EqualFold(algorithm, "https"):
		return nil, errors.New("ssl.endpoint.identification.algorithm must be https or empty")
	}
	return c, allowOnly(s, "ssl.", "protocol", "enabled.protocols", "endpoint.identification.algorithm",
		"truststore.type", "truststore.location", "truststore.certificates",
		"keystore.type", "keystore.location", "keystore.key", "keystore.certificate.chain")
}

func tlsVersions(s Properties) (lowest, highest uint16, err error) {
	lowest, highest = tls.VersionTLS12, tls.VersionTLS13
	protocol, enabled := cmp.Or(s["ssl.protocol"], "TLS"), s.List("ssl.enabled.protocols")
	if enabled != nil && !slices.Contains(enabled, "TLSv1.2") {
		lowest = tls.VersionTLS13
	}
	if protocol == "TLSv1.2" || enabled != nil && !slices.Contains(enabled, "TLSv1.3") {
		highest = tls.VersionTLS12
	}
	if lowest > highest || !slices.Contains([]string{"TLS", "TLSv1.2", "TLSv1.3"}, protocol) {
		return 0, 0, errors.New("ssl.protocol and ssl.enabled.protocols must allow TLSv1.2 or TLSv1.3")
	}
	return lowest, highest, nil
}

func verifyWithoutHostName(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		intermediates := x509.NewCertPool()
		for _, certificate := range state.PeerCertificates[1:] {
			intermediates.AddCert(certificate)
		}
		_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
		return err
	}
}

// trustStore returns nil for the system's authorities.
func trustStore(s Properties) (*x509.CertPool, error) {
	text, err := readStore(s, "ssl.truststore", s["ssl.truststore.certificates"], "keytool -list -rfc -keystore FILE")
	if text == nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("ssl.truststore has no PEM certificate; add that of the brokers' authority")
	}
	return pool, nil
}

func keyStore(s Properties) ([]tls.Certificate, error) {
	text, err := readStore(s, "ssl.keystore", s["ssl.keystore.key"]+s["ssl.keystore.certificate.chain"], "openssl pkcs12 -nodes -in FILE")
	if text == nil {
		return nil, err
	}
	if bytes.Contains(text, []byte("ENCRYPTED")) {
		return nil, errors.New("ssl.keystore has an encrypted key; decrypt it with 'openssl pkey -in FILE', and remove ssl.key.password")
	}
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, errors.New("ssl.keystore must have a PEM private key and its certificate chain")
	}
	return []tls.Certificate{pair}, nil
}

var pemBoundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// readStore returns a store's PEM text, or nil if the store is not set.
func readStore(s Properties, store, inline, converter string) ([]byte, error) {
	switch path := s[store+".location"]; {
	case path == "" && inline == "":
		return nil, nil
	case s[store+".type"] != "PEM":
		return nil, fmt.Errorf("%s.type must be PEM, which MirrorMaker reads too; convert the store with '%s', and remove its password", store, converter)
	case path == "":
		return []byte(pemBoundary.ReplaceAllString(inline, "\n$1\n")), nil // continued lines have lost their breaks
	case inline != "":
		return nil, fmt.Errorf("%s has both a location and inline PEM; remove one", store)
	default:
		text, err := os.ReadFile(path)
		if err != nil { // omit the path, in case it is a key in the wrong setting
			return nil, fmt.Errorf("%s.location: %w; check the path", store, errors.Unwrap(err))
		}
		return text, nil
	}
}
