package kafkaclient

import (
	"crypto"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// go-pkcs12 decodes a file with exactly one key, at least one certificate and a single password.
// Real stores also have no key, several, or keys with their own password. This file therefore
// splits a store into its parts, and gives each to the library in a file of the shape that it accepts.

// These are the containers of RFC 7292.
type (
	pfx struct {
		Version int
		Content contentInfo
		MAC     macData `asn1:"optional"`
	}
	// contentInfo also serves as a SafeBag without its attributes.
	contentInfo struct {
		Type  asn1.ObjectIdentifier
		Value asn1.RawValue // has the explicit tag 0
	}
	macData struct {
		Digest digestInfo
		Salt   []byte
	}
	digestInfo struct {
		Algorithm pkix.AlgorithmIdentifier
		Sum       []byte
	}
)

var (
	oidData            = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidKeyBag          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidEncryptedKeyBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertificateBag  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidX509            = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidPBKDF2          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidPBMAC1          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidHMACSHA256      = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

func parsePKCS12(data []byte, password string) (s store, err error) {
	var file pfx
	if _, err := asn1.Unmarshal(data, &file); err != nil {
		return s, errStoreFormat
	}
	parts, err := file.Content.children()
	if err != nil {
		return s, err
	}
	if password != "" { // as in Java, there is no integrity check without a password
		if err := checkMAC(data, password); err != nil {
			return s, err
		}
	}
	for _, part := range parts {
		if err := s.addPart(part, password); err != nil {
			return s, err
		}
	}
	s.trusted = s.chains
	return s, nil
}

// checkMAC relies on the library checking the MAC first, and ignores its later errors about the store's shape.
func checkMAC(data []byte, password string) error {
	_, err := pkcs12.DecodeTrustStore(data, password)
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return errPassword
	case errors.As(err, new(pkcs12.NotImplementedError)) && !strings.Contains(err.Error(), "items in the authenticated safe"):
		return errStoreFormat
	default:
		return nil
	}
}

func (s *store) addPart(part contentInfo, password string) error {
	if !part.Type.Equal(oidData) {
		certificates, err := decryptCertificates(part, password)
		s.chains = append(s.chains, certificates...)
		return err
	}
	bags, err := part.children()
	for _, bag := range bags {
		switch {
		case bag.Type.Equal(oidKeyBag):
			s.keys = append(s.keys, unencrypted(bag.Value.Bytes))
		case bag.Type.Equal(oidEncryptedKeyBag):
			s.keys = append(s.keys, encryptedPKCS8(bag.Value.Bytes))
		case bag.Type.Equal(oidCertificateBag):
			var certificate contentInfo
			if _, err := asn1.Unmarshal(bag.Value.Bytes, &certificate); err != nil {
				return errStoreFormat
			}
			s.chains = appendCertificate(s.chains, certificate.octets())
		}
	}
	return err
}

// octets returns nil unless the value is an OCTET STRING.
func (c contentInfo) octets() (data []byte) {
	if _, err := asn1.Unmarshal(c.Value.Bytes, &data); err != nil {
		return nil
	}
	return data
}

func (c contentInfo) children() (list []contentInfo, err error) {
	if _, err := asn1.Unmarshal(c.octets(), &list); err != nil {
		return nil, errStoreFormat
	}
	return list, nil
}

// placeholderKey only completes the files that the library is given. It is never used for a connection.
func placeholderKey() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
}

func decryptCertificates(part contentInfo, password string) ([]*x509.Certificate, error) {
	key, err := x509.MarshalPKCS8PrivateKey(placeholderKey())
	if err != nil {
		return nil, err
	}
	_, certificates, err := decodeParts(password, part, container(tagged(oidKeyBag, key)))
	return certificates, err
}

func decryptKeyBag(der []byte, password string) (crypto.PrivateKey, error) {
	signer, template := placeholderKey(), &x509.Certificate{}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	if err != nil {
		return nil, err
	}
	placeholder := tagged(oidCertificateBag, marshal(tagged(oidX509, marshal(certificate))))
	key, _, err := decodeParts(password, container(tagged(oidEncryptedKeyBag, der), placeholder))
	return key, err
}

func decodeParts(password string, parts ...contentInfo) (crypto.PrivateKey, []*x509.Certificate, error) {
	content := container(parts...)
	mac, err := newMAC(content.octets(), password)
	if err != nil {
		return nil, nil, err
	}
	key, first, rest, err := pkcs12.DecodeChain(marshal(pfx{3, content, mac}), password)
	switch {
	case err == nil:
		return key, slices.Insert(rest, 0, first), nil
	case strings.Contains(err.Error(), "not supported") || strings.Contains(err.Error(), "x509:"): // it does not wrap these
		return nil, nil, errStoreFormat
	default:
		return nil, nil, errPassword
	}
}

type (
	pbkdf2Parameters struct {
		Salt                  []byte
		Iterations, KeyLength int
		PRF                   pkix.AlgorithmIdentifier
	}
	pbmac1Parameters struct{ KDF, MAC pkix.AlgorithmIdentifier }
)

// newMAC computes the MAC of RFC 9579, which the library requires. It protects nothing, because the file stays in memory.
func newMAC(content []byte, password string) (macData, error) {
	hash := pkix.AlgorithmIdentifier{Algorithm: oidHMACSHA256}
	p := pbkdf2Parameters{make([]byte, 16), 1, sha256.Size, hash}
	key, err := pbkdf2.Key(sha256.New, password, p.Salt, p.Iterations, p.KeyLength)
	if err != nil {
		return macData{}, err
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(content)
	kdf := pkix.AlgorithmIdentifier{Algorithm: oidPBKDF2, Parameters: asn1.RawValue{FullBytes: marshal(p)}}
	algorithm := pkix.AlgorithmIdentifier{Algorithm: oidPBMAC1, Parameters: asn1.RawValue{FullBytes: marshal(pbmac1Parameters{kdf, hash})}}
	return macData{digestInfo{algorithm, mac.Sum(nil)}, p.Salt}, nil
}

func tagged(kind asn1.ObjectIdentifier, der []byte) contentInfo {
	return contentInfo{kind, asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: der}}
}

func container(children ...contentInfo) contentInfo {
	return tagged(oidData, marshal(marshal(children)))
}

func marshal[T []byte | pfx | contentInfo | []contentInfo | pbkdf2Parameters | pbmac1Parameters](value T) []byte {
	der, err := asn1.Marshal(value)
	if err != nil {
		panic(err) // these types always have an encoding
	}
	return der
}
