package relay

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// maxChainBytes is the limit of crypto/tls for a certificate message.
const maxChainBytes = 256 << 10

// writeChain sends a length and the client's certificates in DER, leaf first. There may be none.
func writeChain(w io.Writer, chain []*x509.Certificate) error {
	message := make([]byte, 4)
	for _, cert := range chain {
		message = append(message, cert.Raw...)
	}
	binary.BigEndian.PutUint32(message, uint32(len(message)-4))
	_, err := w.Write(message)
	return err
}

// readChain reads nothing beyond the chain.
func readChain(r io.Reader) ([]*x509.Certificate, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxChainBytes {
		return nil, fmt.Errorf("the client's certificates have %d bytes, and the limit is %d", size, maxChainBytes)
	}
	der := make([]byte, size)
	if _, err := io.ReadFull(r, der); err != nil {
		return nil, err
	}
	return x509.ParseCertificates(der)
}

// VerifyChain applies a listener's rules to a relayed client, because the entry's rules may differ.
// It returns the chain that a handshake with that listener would have yielded. listener may be nil.
func VerifyChain(listener *tls.Config, chain []*x509.Certificate) ([]*x509.Certificate, error) {
	if listener == nil {
		return nil, nil
	}
	if listener.GetConfigForClient != nil {
		current, err := listener.GetConfigForClient(new(tls.ClientHelloInfo))
		if err != nil {
			return nil, err
		}
		if current != nil {
			listener = current
		}
	}
	required := listener.ClientAuth == tls.RequireAndVerifyClientCert || listener.ClientAuth == tls.RequireAnyClientCert
	if len(chain) == 0 && required {
		return nil, errors.New("the client presented no certificate")
	}
	if len(chain) == 0 || listener.ClientAuth == tls.NoClientCert {
		return nil, nil
	}
	o := x509.VerifyOptions{Roots: listener.ClientCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, cert := range chain[1:] {
		o.Intermediates.AddCert(cert)
	}
	if _, err := chain[0].Verify(o); err != nil {
		return nil, err
	}
	return chain, nil
}
