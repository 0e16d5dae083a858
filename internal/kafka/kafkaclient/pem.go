package kafkaclient

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"regexp"
	"strings"

	"github.com/youmark/pkcs8"

	"github.com/strandline/strandline/internal/base/textfile"
)

// pemBoundary matches the lines of PEM that are not Base64.
var pemBoundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----|DEK-Info: [\w-]+,[0-9A-F]+)\s*`)

func parsePEM(text string) (s store) {
	data := []byte(pemBoundary.ReplaceAllString(text, "\n$1\n")) // continued lines have lost their breaks
	data = []byte(textfile.Normalize(string(data)))
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type == "CERTIFICATE":
			s.chains = appendCertificate(s.chains, block.Bytes)
		case block.Type == "ENCRYPTED PRIVATE KEY":
			s.keys = append(s.keys, encryptedPKCS8(block.Bytes))
		case block.Headers["DEK-Info"] != "":
			s.keys = append(s.keys, traditionalEncryption)
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			s.keys = append(s.keys, unencrypted(block.Bytes))
		}
	}
	s.trusted = s.chains
	return s
}

func unencrypted(der []byte) lockedKey {
	return func(string) (crypto.PrivateKey, error) { return parseKey(der) }
}

func parseKey(der []byte) (crypto.PrivateKey, error) {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	return nil, errors.New("the private key is damaged or of an unsupported type; use an RSA, ECDSA or Ed25519 key")
}

// traditionalEncryption refuses a format that Java does not read and Go has deprecated.
func traditionalEncryption(string) (crypto.PrivateKey, error) {
	return nil, errors.New("the key has OpenSSL's traditional encryption; convert it with 'openssl pkcs8 -topk8 -in FILE'")
}

// encryptedPKCS8 needs two libraries: pkcs8 has all the ciphers of PBES2, and go-pkcs12 has the older ones that Java reads.
func encryptedPKCS8(der []byte) lockedKey {
	return func(password string) (crypto.PrivateKey, error) {
		key, _, err := pkcs8.ParsePrivateKey(der, []byte(password))
		if err == nil {
			return key, nil
		}
		wrongPassword := password == "" || strings.Contains(err.Error(), "incorrect password")
		if key, err = decryptKeyBag(der, password); err != nil && wrongPassword {
			return nil, errPassword
		}
		return key, err
	}
}
