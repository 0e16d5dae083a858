package textfile

import (
	"crypto/x509"
	"fmt"
	"os"
)

// caBundle names a file of certificates to trust, for this and the AWS tools. SSL_CERT_FILE
// is Go's own and replaces the system's file.
const caBundle = "AWS_CA_BUNDLE"

// StoreRoots verifies an object store. It is the system's pool with the certificates of caFile, or else
// of the file that AWS_CA_BUNDLE names, added. Without either file it returns nil, so TLS uses the
// system's pool.
func StoreRoots(caFile string) (*x509.CertPool, error) {
	from := caFile
	if caFile == "" {
		if caFile = os.Getenv(caBundle); caFile == "" {
			return nil, nil
		}
		from = caBundle + "=" + caFile
	}
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("reading the certificates to trust: %w", err)
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool() // no system pool on this platform: the file alone counts
	}
	if err := AddCertificates(pool, pem); err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	return pool, nil
}
