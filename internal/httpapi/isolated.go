package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/localtier"
)

// catalogHeader is "true" in the response to /healthz while an automatic writer's heartbeats succeed.
const catalogHeader = "Strandline-Has-Catalog"

// finishAppends is how long appends in flight may continue after an isolation has begun, if their writer
// acknowledges them from the bucket. Otherwise their senders would repeat rows that are about to be stored.
const finishAppends = 2 * time.Second

// diagnosticPatterns describe this process, so no other writer can serve them.
var diagnosticPatterns = []string{"/healthz", "/readyz", "/metrics", "/v1/status", "/v1/shards", "/v1/entry", "/v1/limited", "/v1/openapi.json", "/v1/openapi.yaml"}

// HasCatalog reports whether another writer responds and reaches the catalog. An older release never does.
func (p *Remote) HasCatalog(ctx context.Context, address string) bool {
	_, header, err := p.headHealth(ctx, address, nil)
	return err == nil && header.Get(catalogHeader) == "true"
}

// unlessIsolated refuses requests while this writer is isolated, and ends those in flight when that begins.
func (s *server) unlessIsolated(route route, next http.Handler) http.Handler {
	if !s.Broker.Automatic() || slices.Contains(diagnosticPatterns, route.Pattern) {
		return next
	}
	signal := s.Broker.Options().Serving
	streams := route.Scope == ScopeRead && route.gives != jsonType
	appendsRows := route.Scope == ScopeAppend && route.Pattern != logsPattern
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serving := signal()
		if serving.Err() != nil {
			s.serveIsolated(route, next, w, r)
			return
		}
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		defer context.AfterFunc(serving, func() {
			if route.Scope == ScopeAppend && s.appendsContinue() {
				_ = wakeup.Sleep(r.Context(), finishAppends) // it ends early with the request
			}
			cancel(isolation.ErrIsolated)
		})()
		if appendsRows {
			ctx = &appendContext{ctx, cancel}
		}
		next.ServeHTTP(w, r.WithContext(ctx))
		if streams && endedByIsolation(ctx) {
			panic(http.ErrAbortHandler) // the response must not look complete
		}
	})
}

func (s *server) appendsContinue() bool {
	outage := s.Broker.Outage(nil)
	return outage != nil && outage.AppendsContinue
}

func (s *server) serveIsolated(route route, next http.Handler, w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close") // a load balancer then picks another writer
	session := s.session(w, r)
	chain := target(session, r)
	relayable := ownerBound(route.Route) && !isFollow(r)
	forwarded := headerValue(r.Header, forwardHeader) == forwardDone
	senderRetries := forwarded && (relayable || route.Scope == ScopeAppend)
	ownedElsewhere := func() bool { return chain.Epoch == session.Epoch() && !session.Owns(chain) }
	switch {
	case senderRetries:
		// The sender keeps the request until the catalog names the next owner. If a part of an append
		// to many streams failed instead, each retry would store the other parts again.
		s.fail(w, r, &localtier.NotOwnerError{Shard: chain.Shard})
	case relayable && session.Forwards() && ownedElsewhere():
		next.ServeHTTP(w, r) // forwarding to the last known owner needs no catalog
	default:
		p := isolatedProblem()
		p.NotApplied = true
		w.Header().Set("Retry-After", "1")
		writeProblem(w, p)
	}
}

func endedByIsolation(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), isolation.ErrIsolated)
}

// isolatedProblem has a code after which the clients of every release try their next URL.
func isolatedProblem() problem {
	return problem{Status: http.StatusServiceUnavailable, Code: "lease-lost", Title: "this writer is cut off from the catalog or the bucket", Detail: isolation.ErrIsolated.Error()}
}
