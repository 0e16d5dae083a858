package textfile

import (
	"crypto/x509"
	"errors"
)

// ErrNoCertificate means that a file has no certificate.
var ErrNoCertificate = errors.New("no certificate found; use the PEM format")

// AddCertificates adds the certificates of a PEM file to pool. It fails if there are none.
func AddCertificates(pool *x509.CertPool, data []byte) error {
	text, err := Decode(data)
	if err != nil {
		return err
	}
	if !pool.AppendCertsFromPEM([]byte(text)) {
		return ErrNoCertificate
	}
	return nil
}
