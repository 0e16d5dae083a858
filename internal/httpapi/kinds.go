package httpapi

import (
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
)

// named, filtered and global declare a route's kind; see broker.Kind.
func named(r route) route    { return ofKind(broker.NamesStreams, r) }
func filtered(r route) route { return ofKind(broker.TakesPrefix, r) }
func global(r route) route   { return ofKind(broker.SpansStreams, r) }

func ofKind(kind broker.Kind, r route) route {
	r.kind = kind
	return r
}

// withinLimits refuses a limited token before the request is parsed or forwarded, so that the
// response reveals nothing about a stream. The broker checks names in the body or the query.
func (s *server) withinLimits(r route, next http.Handler) http.Handler {
	hasTokens := s.Broker.Options().Tokens != nil
	if !hasTokens || r.Scope == ScopeOpen {
		return next
	}
	scope, sendsRows := access.LeastScope(r.Method, r.Scope), r.sendsRows()
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var err error
		session := s.session(w, req)
		switch id := cursorOf(req); {
		case r.kind == broker.TakesPrefix:
		case r.kind != broker.NamesStreams:
			err = session.Authorize(scope)
		case strings.HasPrefix(r.Pattern, prefixCursorPattern):
			err = s.session(w, req).AuthorizePrefixCursor(scope, prefixCursorOf(req))
		case id.Name != "":
			err = session.AuthorizeCursor(scope, id)
		case id.Stream != "":
			err = session.AuthorizeStream(scope, id.Stream)
		}
		if err != nil {
			s.fail(w, req, err)
			return
		}
		s.serveMetered(session, sendsRows, next, w, req)
	})
}
