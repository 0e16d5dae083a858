package login

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

var (
	errMalformedPlain = errors.New("malformed SASL/PLAIN message; send a user name, and that user's password or a token")
	errNoUserName     = errors.New("SASL/PLAIN needs a user name; with a token as the password, send any name")
	errWrongPassword  = errors.New("the user name or password is wrong")
)

// checkPlain checks a message of RFC 4616. A password that is a token is that token, with any user name.
func (e *Exchange) checkPlain(ctx context.Context, message string) (Result, error) {
	fields := strings.SplitN(message, "\x00", 4)
	if len(fields) != 3 {
		return Result{}, errMalformedPlain
	}
	// The copies keep a session from holding on to the whole message.
	other, user, password := fields[0], strings.Clone(fields[1]), strings.Clone(fields[2])
	tokens, asToken := e.service.tokens, Result{Identity: &Identity{Mechanism: Plain, Token: password}}
	switch {
	case tokens == nil:
		return Result{Identity: &Identity{Mechanism: Plain}}, nil
	case user == "":
		return Result{}, errNoUserName
	case other != "" && other != user:
		return Result{}, errOtherIdentity
	case tokens.Lists(password):
		return asToken, nil
	}
	identity, err := e.checkPassword(ctx, user, password)
	if !errors.Is(err, errCredentials) {
		return Result{Identity: identity}, err
	}
	// The client may have meant a token, so the token file's metrics and log get the refusal too.
	stop, _, err := tokens.Connect(password, e.from, func() {})
	if err != nil {
		return Result{}, fmt.Errorf("%w, and the password is not a valid token either (%w)", errWrongPassword, err)
	}
	stop()
	return asToken, nil // it was added to the file just now
}

// checkPassword accepts the password of either of a user's credentials.
func (e *Exchange) checkPassword(ctx context.Context, user, password string) (*Identity, error) {
	snapshot, err := e.service.AwaitDirectory(ctx)
	if err != nil {
		return nil, err
	}
	if len(snapshot.Credentials) == 0 || password == "" {
		return nil, errCredentials
	}
	matched, err := e.service.passwords.verify(ctx, e.from, password, []credential{
		e.lookUp(snapshot, acl.CredentialID{User: user, Mechanism: acl.SHA256}),
		e.lookUp(snapshot, acl.CredentialID{User: user, Mechanism: acl.SHA512}),
	})
	if err != nil {
		return nil, err
	}
	return matched.identity(Plain), nil
}
