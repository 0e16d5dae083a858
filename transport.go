package strandline

import (
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

// embeddedHost names the DB in the client's errors. It is never resolved.
const embeddedHost = "embedded"

// transport serves the requests of DB.Client in memory.
type transport struct {
	db     *DB
	routes http.Handler
}

func (db *DB) transportTo(routes http.Handler) http.RoundTripper {
	if db.index != nil {
		return httpapi.NoRetry{RoundTripper: transport{db, routes}}
	}
	return transport{db, routes}
}

// ownerDialTime limits the wait for an owner's address that drops packets.
const ownerDialTime = 2 * time.Second

// ownersOf lets a read-only DB ask running writers for their local rows. It has no credentials, and
// keeps no connection open.
func ownersOf(deployment segment.UUID) broker.Remote {
	dialer := &net.Dialer{Timeout: ownerDialTime}
	return &httpapi.Remote{Deployment: deployment, Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	db := t.db
	if r.URL.Host != embeddedHost {
		return nil, client.NotSent(fmt.Errorf("%w: the writer at %s has this shard; use package client to reach it", client.ErrNotOwner, r.URL.Host))
	}
	if err := db.index.checkRequest(r); err != nil {
		return nil, client.NotSent(err)
	}
	if err := db.admit(r.Method != http.MethodGet && r.Method != http.MethodHead); err != nil {
		return nil, client.NotSent(err)
	}
	return httpapi.InProcess{Shutdown: db.life, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer db.requests.Done()
		db.refresh(r.Context())
		t.routes.ServeHTTP(w, r)
	})}.RoundTrip(r)
}
