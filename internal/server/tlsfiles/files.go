package tlsfiles

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/strandline/strandline/internal/base/textfile"
)

// maxFile holds any chain and any bundle of authorities.
const maxFile = 4 << 20

// sums tell whether files changed.
type sums [4][sha256.Size]byte

// readAll reads files; an empty name is no file. The text of a file that cannot be read is nil.
func readAll(names ...string) (texts [4][]byte, s sums, err error) {
	for i, name := range names {
		if name == "" {
			continue
		}
		text, readErr := readFile(name)
		if texts[i] = text; text != nil { // an empty file differs from a missing one
			s[i] = sha256.Sum256(text)
		}
		err = errors.Join(err, readErr)
	}
	return texts, s, err
}

func readFile(name string) (text []byte, err error) {
	f, err := textfile.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read from
	text, err = io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFile {
		err = fmt.Errorf("%s is larger than 4 MiB", name)
	}
	decoded, decodeErr := textfile.Decode(text)
	if err == nil && decodeErr != nil {
		err = fmt.Errorf("%s: %w", name, decodeErr)
	}
	return []byte(decoded), err
}

// pair is a certificate with its key. Its error names files only: crypto/tls quotes nothing
// of what is in them.
func pair(certName, keyName string, cert, key []byte) (*tls.Certificate, error) {
	p, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", certName, keyName, err)
	}
	// It leaves out what it cannot read: a chain whose end is not written yet would be served
	// without its intermediates, and believed by nobody.
	if whole, n := blocks(cert), bytes.Count(cert, []byte(pemBegin)); whole != n {
		return nil, fmt.Errorf("certificate %s: only %d of its %d parts are valid: it is truncated or corrupt", certName, whole, n)
	}
	return &p, nil
}

// pemBegin begins each block.
const pemBegin = "-----BEGIN "

// blocks counts the whole ones.
func blocks(text []byte) (n int) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		n++
	}
	return n
}

// authorities are the certificates of a bundle. Anything else in it is a fault:
// x509.AppendCertsFromPEM would leave out what it cannot read, and with it those who were
// to be let in. With an error, the pool has the valid certificates.
func authorities(name string, text []byte) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	var errs []error
	n, rest := 0, text
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		n++
		if block.Type != "CERTIFICATE" {
			errs = append(errs, fmt.Errorf("%s: block %d is a %s: use certificates only", name, n, block.Type))
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: certificate %d: %w", name, n, err))
			continue
		}
		pool.AddCert(cert)
	}
	if bytes.Contains(rest, []byte(pemBegin)) {
		errs = append(errs, fmt.Errorf("%s: certificate %d is truncated or corrupt", name, n+1))
	} else if n == 0 {
		errs = append(errs, fmt.Errorf("%s: %w", name, textfile.ErrNoCertificate))
	}
	return pool, errors.Join(errs...)
}

// expires is the end of a certificate.
func expires(p *tls.Certificate) time.Time {
	if p == nil || p.Leaf == nil {
		return time.Time{}
	}
	return p.Leaf.NotAfter
}
