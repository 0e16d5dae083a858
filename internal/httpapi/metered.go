package httpapi

import (
	"net/http"
	"sync"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
)

// meteredWriter carries the account of a request with a token to its route, and counts the rows that it sends.
type meteredWriter struct {
	http.ResponseWriter
	account    *access.Account
	countsRead bool
}

// meteredWriters spare each append an allocation.
var meteredWriters = sync.Pool{New: func() any { return new(meteredWriter) }}

// Unwrap is for http.ResponseController.
func (w *meteredWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *meteredWriter) Write(b []byte) (int, error) {
	n, err := w.ResponseWriter.Write(b)
	if w.countsRead {
		w.account.CountRead(int64(n))
	}
	return n, err
}

// accountOf returns nil on a server without tokens.
func accountOf(w http.ResponseWriter) *access.Account {
	switch w := w.(type) {
	case *meteredWriter:
		return w.account
	case *localAttempt:
		return accountOf(w.ResponseWriter)
	}
	return nil
}

// sendsRows reports whether a route is a read, a follow or a pull.
func (r *route) sendsRows() bool { return r.Scope == ScopeRead && r.gives == "" && r.query != nil }

// serveMetered counts a request, and holds one of the token's reads for it if it sends rows. A forwarded
// request and its response are counted by the server that the client called.
func (s *server) serveMetered(session *broker.Session, sendsRows bool, next http.Handler, w http.ResponseWriter, r *http.Request) {
	account, forwarded := session.Account(), headerValue(r.Header, forwardHeader) == forwardDone
	if !forwarded {
		account.CountRequest()
	}
	if sendsRows {
		slot, err := admitRead(session, r, forwarded)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		defer slot.Release()
	}
	metered := meteredWriters.Get().(*meteredWriter)
	*metered = meteredWriter{w, account, sendsRows && !forwarded}
	next.ServeHTTP(metered, r)
	*metered = meteredWriter{}
	meteredWriters.Put(metered)
}

func admitRead(session *broker.Session, r *http.Request, forwarded bool) (access.ReadSlot, error) {
	if forwarded && tailsOwnedPrefix(r) {
		return session.Account().AdmitShardRead(session.Shards())
	}
	return session.Account().AdmitRead(forwarded)
}

// checkAppendRate refuses a token far over its rate before its body takes memory. A confirmation has no body.
func checkAppendRate(w http.ResponseWriter, r *http.Request) error {
	if r.ContentLength == 0 {
		return nil
	}
	return accountOf(w).CheckAppend(r.Context())
}
