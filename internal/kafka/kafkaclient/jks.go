package kafkaclient

import (
	"bytes"
	"crypto"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"
)

const jksMagic = "\xfe\xed\xfe\xed"

func parseJKS(data []byte, password string) (s store, err error) {
	entries := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	// The library checks the digest after it has loaded every entry. Java skips that check without a password.
	if err := entries.Load(bytes.NewReader(data), jksPassword(password)); err != nil {
		if !strings.Contains(err.Error(), "invalid digest") {
			return s, errStoreFormat
		}
		if password != "" {
			return s, errPassword
		}
	}
	for _, alias := range entries.Aliases() {
		if entry, err := entries.GetTrustedCertificateEntry(alias); err == nil {
			s.trusted = appendCertificate(s.trusted, entry.Certificate.Content)
			continue
		}
		chain, err := entries.GetPrivateKeyEntryCertificateChain(alias)
		if err != nil || len(chain) == 0 {
			return s, errStoreFormat
		}
		for _, certificate := range chain {
			s.chains = appendCertificate(s.chains, certificate.Content)
		}
		s.trusted = appendCertificate(s.trusted, chain[0].Content) // as in Java
		s.keys = append(s.keys, func(password string) (crypto.PrivateKey, error) {
			entry, err := entries.GetPrivateKeyEntry(alias, jksPassword(password))
			if err != nil {
				return nil, errPassword
			}
			return parseKey(entry.PrivateKey)
		})
	}
	return s, nil
}

// jksPassword returns one byte per character, as the library expects. It cannot use characters outside ISO 8859-1.
func jksPassword(password string) []byte {
	if encoded, err := charmap.ISO8859_1.NewEncoder().String(password); err == nil {
		return []byte(encoded)
	}
	return []byte(password)
}
