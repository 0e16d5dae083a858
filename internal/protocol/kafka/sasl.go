package kafka

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const plainMechanism = "PLAIN"

// saslState is a connection's progress through SASL. A listener without tokens needs no SASL, and
// accepts any password, as HTTP does.
type saslState struct {
	started       bool // a handshake succeeded
	bare          bool // it had version 0, so the credentials follow without a request header
	authenticated bool
	token         string
	expires       time.Time // of the token, or zero
	stopWatching  func()
	// revoked drops all responses but those to Produce. Without those, producers would send
	// stored batches again.
	revoked atomic.Bool
}

var errRevoked = &closeError{closedAuth, errors.New("the token was revoked, has expired or has lost rights")}

func (s *saslState) expectsBareToken() bool { return s.bare && !s.authenticated }

func (s *saslState) close() {
	if s.stopWatching != nil {
		s.stopWatching()
	}
}

func (c *call) saslHandshake(_ context.Context, req *kmsg.SASLHandshakeRequest) *kmsg.SASLHandshakeResponse {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.SupportedMechanisms = []string{plainMechanism}
	switch state := &c.conn.sasl; {
	case state.started && (!state.authenticated || req.Version == 0):
		resp.ErrorCode = codeIllegalSASLState
		c.conn.failAuthentication(errors.New("the client repeated the SASL handshake"))
	case req.Mechanism != plainMechanism:
		resp.ErrorCode = codeUnsupportedSASLMechanism
		c.conn.failAuthentication(errors.New("unsupported SASL mechanism; set the client's sasl.mechanism to PLAIN"))
	default: // also to authenticate again, with the same token or the next
		if state.close(); state.authenticated {
			c.conn.anonymous.Reset(c.conn.server.opts.AuthTimeout)
		}
		state.started, state.bare, state.authenticated = true, req.Version == 0, false
	}
	return resp
}

func (c *call) saslAuthenticate(_ context.Context, req *kmsg.SASLAuthenticateRequest) *kmsg.SASLAuthenticateResponse {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	code, err := codeIllegalSASLState, errors.New("send one SaslAuthenticate request, after SaslHandshake")
	if state := &c.conn.sasl; state.started && !state.authenticated {
		code, err = codeSASLAuthenticationFailed, c.conn.authenticate(req.SASLAuthBytes)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = code, errorMessage(err)
		c.conn.failAuthentication(err)
	} else if expires := c.conn.sasl.expires; !expires.IsZero() {
		resp.SessionLifetimeMillis = max(time.Until(expires).Milliseconds(), 1)
	}
	return resp
}

// authenticateBare responds with an empty message. Version 0 reports a failure only by closing.
func (c *conn) authenticateBare(message []byte) {
	if err := c.authenticate(message); err != nil {
		c.failAuthentication(err)
		return
	}
	c.write([][]byte{make([]byte, 4)}, transferTime(0))
}

// authenticate checks a message of RFC 4616. The password alone decides the rights.
func (c *conn) authenticate(message []byte) (err error) {
	fields := bytes.SplitN(message, []byte{0}, 4)
	if len(fields) != 3 {
		return errors.New("malformed SASL/PLAIN message; send any user name, and a token as the password")
	}
	if tokens := c.server.opts.Tokens; tokens != nil {
		if len(fields[1]) == 0 || len(fields[0]) > 0 && !bytes.Equal(fields[0], fields[1]) {
			return errors.New("SASL/PLAIN needs a user name, and no other authorization identity; send any user name, and a token as the password")
		}
		token := string(fields[2])
		c.sasl.stopWatching, c.sasl.expires, err = tokens.Connect(token, c.socket.RemoteAddr().String(), func() {
			c.sasl.revoked.Store(true)
			c.closeAfterResponses(errRevoked)
		})
		if err != nil {
			return err
		}
		if c.sasl.token != token {
			c.fetchSession.close()
		}
		c.sasl.token = token
	}
	c.sasl.authenticated = true
	c.anonymous.Stop()
	return nil
}

func (c *conn) failAuthentication(err error) { c.closeAfterResponses(&closeError{closedAuth, err}) }
