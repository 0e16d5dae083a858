package cli

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"testing"
)

// The listeners, the relay and the importer all parse certificates with crypto/x509.
func TestNegativeSerialNumbersParse(t *testing.T) {
	t.Parallel()
	key, serial := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), []byte("serial")
	template := &x509.Certificate{SerialNumber: new(big.Int).SetBytes(serial)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	der[bytes.Index(der, serial)] |= 0x80 // Go does not issue such certificates
	parsed, err := x509.ParseCertificate(der)
	if err != nil || parsed.SerialNumber.Sign() >= 0 {
		t.Fatalf("the negative serial number was not read: %v", err)
	}
}
