package access

import (
	"errors"
	"fmt"
)

// The errors of Authorize.
var (
	ErrUnauthenticated = errors.New("authentication required")
	ErrForbidden       = errors.New("permission denied")
)

// Authorize returns nil if a token has a scope.
func (t *Tokens) Authorize(token, scope string) error {
	v, kind := missing, ErrUnauthenticated
	if token != "" {
		v, _ = t.decideToken(scope, token)
	}
	switch v {
	case granted:
		return nil
	case lacking:
		kind = ErrForbidden
	}
	p, _ := problemOf(v, scope)
	return fmt.Errorf("%w: %s", kind, p.Detail)
}

// Bearer returns the token in the values of an Authorization header, or "" if they are not
// exactly one bearer token.
func Bearer(headers []string) string {
	const scheme = "bearer "
	if len(headers) != 1 || len(headers[0]) <= len(scheme) || !asciiEqualFold(headers[0][:len(scheme)], scheme) {
		return ""
	}
	return headers[0][len(scheme):]
}
