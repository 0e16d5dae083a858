package strandline

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/inproc"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// embeddedHost names the DB in the client's errors. It is never resolved.
const embeddedHost = "embedded"

// epoch serves requests until the next reshard.
type epoch struct {
	number segment.Epoch
	writer *localtier.Writer // nil if the DB is read-only
	routes http.Handler
}

// serve directs new requests to an epoch.
func (db *DB) serve(_ context.Context, w *localtier.Writer, top catalog.Topology) {
	deps := db.deps
	deps.Epoch, deps.Shards = top.Epoch, top.Shards
	if w != nil {
		deps.Writer, deps.Trimmer = w, db.node.Catalog
	}
	db.current.Store(&epoch{top.Epoch, w, httpapi.Handler(deps)})
}

// refresh moves a read-only DB to the newest epoch.
func (db *DB) refresh(ctx context.Context) error {
	tops, err := db.node.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	if len(tops) == 0 {
		return errors.New("the deployment has no epoch yet; open it once without Options.ReadOnly")
	}
	if top, e := node.Newest(tops), db.current.Load(); e == nil || e.number < top.Epoch {
		db.serve(ctx, nil, top)
	}
	return nil
}

// admit counts a request in db.requests unless it returns an error.
func (db *DB) admit(r *http.Request) error {
	db.mu.RLock()
	defer db.mu.RUnlock()
	switch {
	case db.life.Err() != nil:
		return context.Cause(db.life)
	case db.current.Load().writer == nil && r.Method != http.MethodGet && r.Method != http.MethodHead:
		return ErrReadOnly
	case r.URL.Host != embeddedHost:
		return fmt.Errorf("%w: the writer at %s has this shard; use package client to reach it", client.ErrNotOwner, r.URL.Host)
	}
	db.requests.Add(1)
	return nil
}

// transport passes the client's requests to the current epoch's handler.
type transport struct{ db *DB }

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	db := t.db
	if err := db.admit(r); err != nil {
		return nil, client.NotSent(err)
	}
	return inproc.Transport{Shutdown: db.life, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer db.requests.Done()
		if db.current.Load().writer == nil {
			_ = db.refresh(r.Context()) // the handler reports a catalog failure itself
		}
		db.current.Load().routes.ServeHTTP(w, r)
	})}.RoundTrip(r)
}
