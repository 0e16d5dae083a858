package kafkaclient

import (
	"crypto/x509"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/internal/base/printable"
)

// advice returns what to check after a failure to connect.
func (c Connection) advice(err error) string {
	operation, ofNetwork := errors.AsType[*net.OpError](err)
	unreachable := ofNetwork && operation.Op == "dial"
	if c.FileFlag != "" && !unreachable {
		return "if the listener requires TLS or SASL, pass a Kafka client properties file with those settings as " + c.FileFlag
	}
	settings := c.suspectedSettings(err)
	if c.file != "" {
		settings += " in " + c.file
	}
	return "check " + settings + c.encodingAdvice
}

func (c Connection) suspectedSettings(err error) string {
	operation, ofNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(tokenError)):
		return "the token endpoint, its trust store, and the client's ID, secret and scope"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "sasl.mechanism and the credentials (sasl.jaas.config or sasl.password)"
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return "which mechanisms the listener enables, and sasl.mechanism"
	case errors.Is(err, kerr.IllegalSaslState):
		return "whether the listener uses SASL, and security.protocol"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "that the brokers' authority is in the trust store (ssl.truststore.location or ssl.ca.location)"
	case errors.As(err, new(x509.HostnameError)):
		return "the host names of bootstrap.servers, or leave ssl.endpoint.identification.algorithm empty"
	case errors.As(err, new(x509.CertificateInvalidError)):
		return "the broker's certificate, this machine's clock, and the trust store"
	case ofNetwork && operation.Op == "dial":
		return "that the brokers are reachable, and bootstrap.servers"
	case ofNetwork && operation.Op == "remote error":
		return "the client's certificate (ssl.keystore.location), ssl.enabled.protocols and ssl.cipher.suites"
	case errors.As(err, new(handshakeError)):
		return "whether the listener uses TLS, and security.protocol"
	case c.TLS != nil:
		return "whether the listener requires SASL or a client certificate, and security.protocol and ssl.keystore.location"
	default:
		return "whether the listener requires TLS or SASL, and bootstrap.servers and security.protocol"
	}
}

// printableError escapes the text of an error that can quote a server.
type printableError struct{ error }

func (e printableError) Error() string { return printable.Name(e.error.Error()) }
func (e printableError) Unwrap() error { return e.error }
