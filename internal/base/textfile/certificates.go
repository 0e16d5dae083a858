package textfile

import (
	"crypto/x509"
	"errors"
)

// AddCertificates adds the certificates of a PEM file to pool. It fails if there are none.
func AddCertificates(pool *x509.CertPool, text []byte) error {
	if pool.AppendCertsFromPEM([]byte(Normalize(string(text)))) {
		return nil
	}
	return NoCertificate(text)
}

// NoCertificate explains why no certificate was found in text.
func NoCertificate(text []byte) error {
	if IsUTF16(string(text)) {
		return ErrUTF16
	}
	return errors.New("no certificate found; use the PEM format")
}
