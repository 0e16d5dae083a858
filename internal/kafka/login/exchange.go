package login

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/login/oauth"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// Exchange is one SASL login in progress.
type Exchange struct {
	service   *Service
	mechanism Mechanism
	from      string
	knownUser string
	scram     *scramChallenge // nil before the first message
}

// Result is the outcome of one message.
type Result struct {
	// Reply is for the client. If it comes with an error, the client expects to acknowledge the
	// reply before it gets the error.
	Reply []byte
	// Identity is nil until the login has succeeded.
	Identity *Identity
}

// Begin starts a login of the client at a HOST:PORT. It fails for a mechanism that is not offered.
func (s *Service) Begin(m Mechanism, from string) (*Exchange, error) {
	if offered := s.Mechanisms(); !slices.Contains(offered, m) {
		return nil, fmt.Errorf("unsupported SASL mechanism; set the client's sasl.mechanism to one of %v", offered)
	}
	return &Exchange{service: s, mechanism: m, from: from}, nil
}

// Mechanism returns the one that Begin accepted.
func (e *Exchange) Mechanism() Mechanism { return e.mechanism }

// KnownUser returns the name that the client gave if such a user exists, which makes it safe to log.
// The client must not see it.
func (e *Exchange) KnownUser() string { return e.knownUser }

// Step takes the client's next message. An error or an identity ends the exchange.
func (e *Exchange) Step(ctx context.Context, message []byte) (Result, error) {
	switch {
	case e.mechanism == Plain:
		return e.checkPlain(ctx, string(message))
	case e.mechanism == OAuthBearer:
		return e.checkBearer(ctx, message)
	case len(message) > maxSCRAMBytes:
		return Result{}, errMalformedSCRAM
	case e.scram == nil:
		return e.challengeSCRAM(ctx, string(message))
	}
	return e.checkSCRAM(string(message))
}

// invalidToken is the error challenge of RFC 7628.
const invalidToken = `{"status":"invalid_token"}`

func (e *Exchange) checkBearer(ctx context.Context, message []byte) (Result, error) {
	if _, err := e.service.AwaitDirectory(ctx); err != nil {
		return Result{}, err
	}
	name, expires, err := e.service.issuer.Verify(ctx, message)
	if err == nil {
		return Result{Identity: &Identity{Mechanism: OAuthBearer, Principal: acl.UserPrefix + name, Expires: expires}}, nil
	}
	if errors.Is(err, oauth.ErrUnavailable) || ctx.Err() != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return Result{Reply: []byte(invalidToken)}, fmt.Errorf("invalid_token: %w", err)
}
