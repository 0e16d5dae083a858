package kafkaclient

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/base/textfile"
)

// store is the content of a key store or trust store, in any format.
type store struct {
	chains  []*x509.Certificate // those that can accompany a key
	trusted []*x509.Certificate // those to trust if it is a trust store
	keys    []lockedKey
}

// lockedKey decrypts a private key, or ignores the password if the key is not encrypted.
type lockedKey func(password string) (crypto.PrivateKey, error)

var (
	errPassword    = errors.New("the password is wrong or missing")
	errStoreFormat = errors.New("it is damaged, or uses an unsupported format or cipher; convert it to PEM, or to PKCS12 with AES")
)

// trustStore returns nil for the system's authorities.
func trustStore(s Properties) (*x509.CertPool, error) {
	key, err := s.oneOf("ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.location", "ssl.ca.pem")
	if err != nil || s[key] == "" || s["ssl.ca.location"] == "probe" {
		return nil, err
	}
	found, err := openStore(s, key, "ssl.truststore.password")
	if err != nil {
		return nil, err
	}
	if len(found.trusted) == 0 {
		return nil, fmt.Errorf("%s has no PEM certificate, and no JKS or PKCS12 one; add that of the brokers' authority", key)
	}
	pool := x509.NewCertPool()
	for _, certificate := range found.trusted {
		pool.AddCert(certificate)
	}
	return pool, nil
}

// keyStore returns every key with its chain. The handshake uses the first whose authority the broker accepts.
func keyStore(s Properties) ([]tls.Certificate, error) {
	key, keyErr := s.oneOf("ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem")
	chain, chainErr := s.oneOf("ssl.keystore.location", "ssl.keystore.certificate.chain", "ssl.certificate.location", "ssl.certificate.pem")
	if err := cmp.Or(keyErr, chainErr); err != nil || s[key]+s[chain] == "" {
		return nil, err
	}
	given := slices.DeleteFunc(slices.Compact([]string{key, chain}), func(name string) bool { return s[name] == "" })
	var all store
	for _, name := range given {
		found, err := openStore(s, name, "ssl.keystore.password")
		if err != nil {
			return nil, err
		}
		all.keys, all.chains = append(all.keys, found.keys...), append(all.chains, found.chains...)
	}
	pairs, err := all.keyPairs(s["ssl.key.password"], s["ssl.keystore.password"])
	if err != nil {
		return nil, storeError(strings.Join(given, " and "), "ssl.key.password", err)
	}
	return pairs, nil
}

func storeError(key, passwordKey string, err error) error {
	if errors.Is(err, errPassword) {
		return fmt.Errorf("%s: %w; check %s", key, err, passwordKey)
	}
	return fmt.Errorf("%s: %w", key, err)
}

// openStore reads a setting that has either a path or PEM text.
func openStore(s Properties, key, passwordKey string) (store, error) {
	if !strings.HasSuffix(key, ".location") {
		return parsePEM(s[key]), nil
	}
	data, err := readFile(s[key])
	if key == "ssl.ca.location" && errors.Is(err, syscall.EISDIR) {
		data, err = readDirectory(s[key])
	}
	if err != nil {
		return store{}, fmt.Errorf("%s: %w; check the path, which is relative to the working directory", key, err)
	}
	found, err := parseStore(data, s[passwordKey])
	if err != nil {
		return store{}, storeError(key, passwordKey, err)
	}
	return found, nil
}

// readDirectory joins the certificates that OpenSSL finds in a directory, which are named by their subject's hash.
func readDirectory(dir string) (all []byte, err error) {
	names, err := fs.Glob(os.DirFS(dir), "????????.[0-9]")
	for _, name := range names {
		data, err := readFile(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		all = append(all, data...)
	}
	return all, err
}

// parseStore detects the format by content, because files named .jks are often PKCS12.
func parseStore(data []byte, password string) (_ store, err error) {
	defer recoverDamaged(&err)
	if bytes.HasPrefix(data, []byte(jksMagic)) {
		return parseJKS(data, password)
	}
	if found := appendCertificate(nil, data); found != nil {
		return store{chains: found, trusted: found}, nil
	}
	if text, err := textfile.Decode(data); utf8.ValidString(text) || pemBoundary.MatchString(text) {
		return parsePEM(text), err
	}
	return parsePKCS12(data, password)
}

// recoverDamaged is needed because the libraries pass unchecked lengths to crypto/cipher, which panics.
func recoverDamaged(err *error) {
	if recover() != nil {
		*err = errStoreFormat
	}
}

// appendCertificate skips a certificate that Go cannot parse, as x509.CertPool does. Public bundles have some.
func appendCertificate(to []*x509.Certificate, der []byte) []*x509.Certificate {
	if certificate, err := x509.ParseCertificate(der); err == nil {
		return append(to, certificate)
	}
	return to
}

func (s store) keyPairs(keyPassword, storePassword string) (pairs []tls.Certificate, err error) {
	defer recoverDamaged(&err)
	for _, unlock := range s.keys {
		key, err := unlock(cmp.Or(keyPassword, storePassword))
		if err != nil && keyPassword != "" && storePassword != "" {
			key, err = unlock(storePassword) // keytool ignores -keypass for PKCS12
		}
		if err != nil {
			return nil, err
		}
		if leaf := slices.IndexFunc(s.chains, func(c *x509.Certificate) bool { return certifies(c, key) }); leaf >= 0 {
			pairs = append(pairs, tls.Certificate{PrivateKey: key, Leaf: s.chains[leaf], Certificate: s.chainOf(s.chains[leaf])})
		}
	}
	if len(pairs) == 0 {
		return nil, errors.New("found no private key with a matching certificate; give the client's key and its certificate chain")
	}
	return pairs, nil
}

func certifies(certificate *x509.Certificate, key crypto.PrivateKey) bool {
	signer, signs := key.(crypto.Signer)
	public, known := certificate.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return signs && known && public.Equal(signer.Public())
}

// chainOf follows the issuers, because a store can have unrelated certificates, in any order.
func (s store) chainOf(leaf *x509.Certificate) (der [][]byte) {
	chain := []*x509.Certificate{leaf}
	for i := 0; i < len(chain); i++ {
		der = append(der, chain[i].Raw)
		for _, c := range s.chains {
			if mayHaveIssued(c, chain[i]) && !slices.ContainsFunc(chain, c.Equal) {
				chain = append(chain, c)
			}
		}
	}
	return der
}

func mayHaveIssued(parent, child *x509.Certificate) bool {
	otherKey := len(parent.SubjectKeyId) > 0 && len(child.AuthorityKeyId) > 0 && !bytes.Equal(parent.SubjectKeyId, child.AuthorityKeyId)
	return !otherKey && strings.EqualFold(parent.Subject.String(), child.Issuer.String())
}
