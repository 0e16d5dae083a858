package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/login"
	"github.com/strandline/strandline/internal/kafka/relay"
)

// refusalDelay is the least time that a refused login takes, as in Kafka. It slows a client that retries in a loop.
const refusalDelay = 100 * time.Millisecond

// saslState is a connection's progress through authentication. A listener without tokens needs no
// SASL, and accepts any password, as HTTP does.
type saslState struct {
	started       bool            // a handshake succeeded
	bare          bool            // it had version 0, so the messages follow without a request header
	exchange      *login.Exchange // nil unless a login is in progress
	refusal       error           // of that login; it is returned for the client's next message
	authenticated bool
	unnamed       error     // why the client's certificate has no principal
	served        bool      // a request has run as the principal
	expires       time.Time // of the session, or zero
	stopWatching  func()
	// revoked drops responses; see survivesRevocation.
	revoked atomic.Bool
}

var (
	errRevoked      = &closeError{closedAuth, errors.New("the client's token or password was revoked, has expired or has lost rights")}
	errExpired      = &closeError{closedAuth, errors.New("the client's OAuth token has expired; the client must reconnect with a new one")}
	errNoHandshake  = errors.New("no login is in progress; send SaslHandshake before SaslAuthenticate")
	errNewPrincipal = errors.New("reauthentication cannot change the principal or the mechanism; open a new connection")
)

func (s *saslState) expectsBareToken() bool { return s.bare && !s.authenticated }

func (s *saslState) close() {
	if s.stopWatching != nil {
		s.stopWatching()
	}
}

func (c *call) saslHandshake(_ context.Context, req *kmsg.SASLHandshakeRequest) *kmsg.SASLHandshakeResponse {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	for _, m := range c.conn.server.logins.Mechanisms() {
		resp.SupportedMechanisms = append(resp.SupportedMechanisms, string(m))
	}
	if code, err := c.conn.beginLogin(login.Mechanism(req.Mechanism), req.Version == 0); err != nil {
		resp.ErrorCode = code
		c.conn.failAuthentication(err)
	}
	return resp
}

// beginLogin also begins a reauthentication. The connection serves no other requests until the login succeeds.
func (c *conn) beginLogin(m login.Mechanism, bare bool) (code int16, err error) {
	state := &c.sasl
	if state.started && (!state.authenticated || bare) {
		return codeIllegalSASLState, errors.New("the client repeated the SASL handshake")
	}
	if c.identity.Mechanism == login.Certificate {
		if state.served {
			return codeIllegalSASLState, errors.New("the client began SASL after it had used its certificate's rights; open a new connection")
		}
		c.identity = login.Identity{}
	}
	state.close()
	if state.authenticated {
		c.anonymous.Reset(c.server.opts.AuthTimeout)
	}
	state.started, state.bare, state.authenticated, state.unnamed = true, bare, false, nil
	if state.exchange, err = c.server.logins.Begin(m, c.remote); err != nil {
		c.server.stats.failedLogins.add(FailedLogin{unsupportedMechanism, loginRefused})
		return codeUnsupportedSASLMechanism, err
	}
	return codeNone, nil
}

func (c *call) saslAuthenticate(_ context.Context, req *kmsg.SASLAuthenticateRequest) *kmsg.SASLAuthenticateResponse {
	resp, state := kmsg.NewPtrSASLAuthenticateResponse(), &c.conn.sasl
	if state.exchange == nil {
		resp.ErrorCode, resp.ErrorMessage = codeIllegalSASLState, errorMessage(errNoHandshake)
		c.conn.failAuthentication(errNoHandshake)
		return resp
	}
	reply, err := c.conn.authenticate(req.SASLAuthBytes)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeSASLAuthenticationFailed, errorMessage(err)
		return resp
	}
	resp.SASLAuthBytes = reply
	if state.authenticated && !state.expires.IsZero() {
		resp.SessionLifetimeMillis = max(time.Until(state.expires).Milliseconds(), 1)
	}
	return resp
}

// authenticateBare serves a message after handshake version 0, which reports a failure only by closing.
func (c *conn) authenticateBare(message []byte) {
	if reply, err := c.authenticate(message); err == nil {
		frame := binary.BigEndian.AppendUint32(nil, uint32(len(reply)))
		c.write(kmsg.SASLAuthenticate, [][]byte{append(frame, reply...)}, relay.TransferTime(0))
	}
}

// authenticate takes the next message of a login. After an error, the connection is closing.
func (c *conn) authenticate(message []byte) (reply []byte, _ error) {
	if err := c.sasl.refusal; err != nil {
		c.failAuthentication(err)
		return nil, err
	}
	began := time.Now()
	result, err := c.sasl.exchange.Step(c.reading, message)
	if err == nil && result.Identity != nil {
		if err = c.admit(*result.Identity); err != nil {
			result.Reply = nil
		}
	}
	if err == nil {
		return result.Reply, nil
	}
	c.noteFailedLogin(err)
	if errors.Is(err, login.ErrUnavailable) {
		c.closeNow(err) // without a response, because clients treat every error code as final
		return nil, err
	}
	select {
	case <-time.After(refusalDelay - time.Since(began)):
	case <-c.reading.Done():
	}
	if result.Reply != nil {
		c.sasl.refusal = err
		return result.Reply, nil
	}
	c.failAuthentication(err)
	return nil, err
}

// noteFailedLogin counts and logs the failure at once, because a client may leave before it gets the error.
func (c *conn) noteFailedLogin(err error) {
	exchange := c.sasl.exchange
	c.server.stats.countFailedLogin(exchange.Mechanism(), err)
	what := string(exchange.Mechanism()) + " login"
	if user := exchange.KnownUser(); user != "" {
		what += fmt.Sprintf(" as %q", user)
	}
	c.note(&closeError{closedAuth, fmt.Errorf("%s: %w", what, err)})
}

func (c *conn) failAuthentication(err error) { c.closeAfterResponses(&closeError{closedAuth, err}) }
