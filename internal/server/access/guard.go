package access

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"
)

// ErrRevoked ends the context of an answer whose token is no longer good for it.
var ErrRevoked = errors.New("the token was revoked, has expired or has lost rights: resume after the last row with a valid token")

// lastWords is how long an answer that is ended may take to say so: a client that reads
// nothing must not keep it open.
const lastWords = 2 * time.Second

// Guard serves next to requests whose token has the scope, and answers the others 401 or
// 403. A read whose token is revoked meanwhile finds its context ended with ErrRevoked, and
// its connection cut soon after. Other requests are let finish: they are short, and an
// append that is cut may have happened or not. A token with limits is refused.
func (t *Tokens) Guard(scope string, next http.Handler) http.Handler {
	return t.guard(scope, false, next)
}

// GuardScope is Guard for a handler that enforces a token's limits itself.
func (t *Tokens) GuardScope(scope string, next http.Handler) http.Handler {
	return t.guard(scope, true, next)
}

// LeastScope returns the narrowest scope that allows a method of a route: a GET changes nothing.
func LeastScope(method, routeScope string) string {
	if routeScope == Read && (method == http.MethodGet || method == http.MethodHead) {
		return View
	}
	return routeScope
}

func (t *Tokens) guard(routeScope string, allowLimited bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		scope := LeastScope(r.Method, routeScope)
		v, e := t.decide(scope, r.Header.Values("Authorization"))
		if v == granted && e.Limited() && !allowLimited {
			v = limited
		}
		if basicFromOtherSite(r) {
			v = crossSite
		}
		t.count(v, e, attempt{what: r.Pattern, from: r.RemoteAddr, id: w.Header().Get("X-Request-Id"), scope: scope})
		if v != granted {
			writeRefusal(w, v, scope)
			return
		}
		if mayWaitForRows := r.Method == http.MethodGet || scope == Read; !mayWaitForRows { // a pull is a POST
			next.ServeHTTP(w, r)
			return
		}
		ctx, cancel := context.WithCancelCause(r.Context())
		s := &session{hash: e.Hash, scopes: []string{scope}, limits: e.Limits, end: func() {
			cancel(ErrRevoked)
			// Writers without deadlines are a test's.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(lastWords))
		}}
		t.begin(s)
		defer func() {
			t.finish(s)
			cancel(nil)
		}()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// session is one answer under way.
type session struct {
	hash    Hash
	scopes  []string
	limits  Limits    // when it began
	expires time.Time // as of the last check
	end     func()    // called once at most, and not after finish
}

// begin notes a session. A file that was swapped between its decision and now has looked
// at the sessions already: it is looked at once more.
func (t *Tokens) begin(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sessions[s] = struct{}{}
	if !s.good(*t.set.Load()) {
		t.endLocked(s)
	} else if !s.expires.IsZero() && (t.nextExpiry.IsZero() || s.expires.Before(t.nextExpiry)) {
		t.watchExpiryLocked()
	}
}

// finish takes the lock, so that end never touches a writer that net/http has taken back.
func (t *Tokens) finish(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.sessions, s)
}

// revoke ends the sessions that the set in force would not grant.
func (t *Tokens) revoke() (ended int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	entries := *t.set.Load()
	for s := range t.sessions {
		if !s.good(entries) {
			t.endLocked(s)
			ended++
		}
	}
	t.watchExpiryLocked()
	return ended
}

func (t *Tokens) endLocked(s *session) {
	delete(t.sessions, s)
	t.stats.revoked.Add(1)
	s.end()
}

// good reports whether its token still has its scope and its streams, under whatever name. It
// updates expires.
func (s *session) good(entries []Entry) bool {
	i := slices.IndexFunc(entries, func(e Entry) bool { return e.Hash == s.hash })
	if i < 0 {
		return false
	}
	e := &entries[i]
	s.expires = e.Expires
	lostScope := slices.ContainsFunc(s.scopes, func(scope string) bool {
		return !e.has(scope) || !e.forScope(scope).Streams.covers(s.limits.forScope(scope).Streams)
	})
	return !lostScope && !e.expired() && e.Cursors.covers(s.limits.Cursors)
}
