package access

import (
	"fmt"
	"time"
)

// Connect authenticates a connection that presents its token once, as Kafka's do. Each request must
// still be authorised. Until stop is called, revoked is called once if the token expires, is removed,
// or loses a scope, a stream or a cursor. It must not block or call the Tokens.
func (t *Tokens) Connect(token, from string, revoked func()) (stop func(), expires time.Time, err error) {
	v, e := t.decideToken(AnyScope, token)
	t.count(v, e, attempt{what: "SASL", from: from})
	if v != granted {
		p, _ := problemOf(v, "")
		return nil, time.Time{}, fmt.Errorf("%w: %s", ErrUnauthenticated, p.Detail)
	}
	s := &session{hash: e.Hash, scopes: e.Scopes, limits: e.Limits, end: revoked}
	t.begin(s)
	return func() { t.finish(s) }, e.Expires, nil
}

// Lists reports whether the file has a token, even an expired one. It counts and logs nothing.
func (t *Tokens) Lists(token string) bool { return t.lookup(token) != nil }
