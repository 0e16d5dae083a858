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

// ErrLimited means that a token has the scope, but not for these streams or cursors. It also
// matches ErrForbidden.
var ErrLimited = fmt.Errorf("%w for this token", ErrForbidden)

// NeedsUnlimited explains why a limited token cannot use an operation that spans streams.
const NeedsUnlimited = "this operation covers all streams; use a token without --streams and --cursors"

// NoteRefusal counts and logs a request that was outside a token's limits.
func (t *Tokens) NoteRefusal(tokenName, scope, requestID string) {
	t.count(limited, &Entry{Name: tokenName}, attempt{id: requestID, scope: scope})
}

// Authorize returns the rights of a token that has a scope.
func (t *Tokens) Authorize(token, scope string) (Rights, error) {
	var e *Entry
	v := missing
	if token != "" {
		v, e = t.decideToken(scope, token)
	}
	if v != granted {
		return Rights{}, refusalError(v, scope)
	}
	return Rights{e.Name, e.forScope(scope), e.Quota}, nil
}

func refusalError(v verdict, scope string) error {
	kind := ErrUnauthenticated
	if v == lacking {
		kind = ErrForbidden
	}
	p, _ := problemOf(v, scope)
	return fmt.Errorf("%w: %s", kind, p.Detail)
}
