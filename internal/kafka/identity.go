package kafka

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/login"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// admit gives the connection its identity. Reauthentication may replace a token, but not a principal.
func (c *conn) admit(id login.Identity) (err error) {
	again := c.identity.Mechanism != ""
	if again && (id.Principal != c.identity.Principal || id.Mechanism != c.identity.Mechanism) {
		return errNewPrincipal
	}
	c.sasl.stopWatching, c.sasl.expires, err = c.server.logins.Admit(id, c.remote, func() {
		c.sasl.revoked.Store(true)
		c.closeAfterResponses(errRevoked)
	}, c.beginDrain)
	if err != nil {
		return err
	}
	if id.Token != c.identity.Token {
		c.fetchSession.close()
	}
	c.identity, c.sasl.authenticated, c.sasl.exchange = id, true, nil
	c.endAnonymity()
	return nil
}

// endAnonymity lifts the restrictions on a client that has yet to authenticate.
func (c *conn) endAnonymity() {
	c.anonymous.Stop()
	if c.link != nil {
		c.link.Authenticated()
	}
}

// admitCertificate leaves the client anonymous if its certificate has no principal, because it may still use SASL.
func (c *conn) admitCertificate(chain []*x509.Certificate) error {
	nameOf := c.server.opts.CertificateName
	if nameOf == nil || len(chain) == 0 {
		return nil
	}
	var name string
	if name, c.sasl.unnamed = nameOf(chain); c.sasl.unnamed == nil {
		return c.admit(login.Identity{Mechanism: login.Certificate, Principal: acl.UserPrefix + name})
	}
	return nil
}

// checkIdentity returns a reason to close the connection, unless its client may send a request of this kind.
func (c *conn) checkIdentity(key kmsg.Key) error {
	switch {
	case key == kmsg.ApiVersions, key == kmsg.SASLHandshake, key == kmsg.SASLAuthenticate:
		return nil
	case c.sasl.unnamed != nil:
		c.server.stats.countFailedLogin(login.Certificate, c.sasl.unnamed)
		return &closeError{closedAuth, fmt.Errorf("the client's certificate names no principal: %w", c.sasl.unnamed)}
	case !c.sasl.authenticated:
		return &closeError{closedAuth, fmt.Errorf("request %s needs authentication; log in with SASL as a user, or with PLAIN and a token as the password", key.Name())}
	case c.identity.Expired():
		return errExpired
	case c.identity.Principal == "":
		return nil
	}
	if _, err := c.server.logins.AwaitDirectory(c.reading); err != nil {
		c.server.stats.countFailedLogin(c.identity.Mechanism, err)
		return &closeError{closedAuth, err}
	}
	c.sasl.served = true
	return nil
}

// survivesRevocation reports whether a request in flight still gets its response. Otherwise producers
// would send stored batches again, and users who change their own password would never see the result.
func survivesRevocation(key kmsg.Key) bool {
	return key == kmsg.Produce || key == kmsg.AlterUserSCRAMCredentials
}

// session is new for each request, and never forwards.
func (c *conn) session() *broker.Session {
	caller := broker.Caller{Token: c.identity.Token, Address: c.host, Forwarding: broker.ForwardDeclined}
	if name := c.identity.Principal; name != "" {
		caller.Principal = acl.Principal{Name: name, Host: c.host}
	}
	return c.server.stack.Broker.As(caller)
}

// CertificateTracker closes a socket when its client's authority is removed. *tlsfiles.Server implements it.
type CertificateTracker interface {
	Track(socket io.Closer, chain []*x509.Certificate)
	Untrack(socket io.Closer)
}

// trackCertificate runs where TLS ends, which for a relayed client is the entry.
func (c *conn) trackCertificate(chain []*x509.Certificate) {
	tracker, socket := c.server.opts.Certificates, c.socket
	if tracker == nil || len(chain) == 0 {
		return
	}
	tracker.Track(socket, chain)
	context.AfterFunc(c.open, func() { tracker.Untrack(socket) })
}
