package strandline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// movePause separates attempts while a reshard moves a shard.
const movePause = 50 * time.Millisecond

// operation is one call of the broker.
type operation struct {
	name   string // for errors
	stream string // empty if it concerns none
	// changes means that it needs a writable DB, and that a failed attempt may have been applied.
	changes bool
	// atMostOnce forbids repeating an attempt that may have been applied.
	atMostOnce bool
}

// call runs attempt until it succeeds or fails permanently. It retries, and reports errors, as
// package client does.
func (db *DB) call(ctx context.Context, op operation, attempt func(context.Context, *broker.Session) error) error {
	if err := db.admit(op.changes); err != nil {
		return op.failed(err, false)
	}
	if op.changes {
		defer db.requests.Done()
	} else {
		db.requests.Done() // the caller of a read may close the DB between two rows
	}
	if op.changes && ctx.Done() == nil {
		ctx = untilClose{db.life, ctx}
	} else {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(db.life, func() { cancel(context.Cause(db.life)) })()
	}
	var stoppedSince time.Time
	for uncertain := false; ; {
		err := attempt(ctx, db.sessionFor(ctx, op))
		if err == nil {
			return nil
		}
		p := httpapi.ClientError(err)
		temporary := errors.Is(p, client.ErrUnavailable) && p.Durable == nil
		if errors.Is(err, bucketindex.ErrOutdated) {
			return op.failed(outdatedError{p}, false)
		}
		// The cause can be any error, such as ErrClosed, so its kind does not show an interruption.
		interrupted := errors.Is(err, context.Cause(ctx))
		uncertain = uncertain || op.changes && (temporary || interrupted) && !broker.Rejected(err)
		if !chainread.LogStopped(err) && !errors.Is(err, wal.ErrPoisoned) {
			stoppedSince = time.Time{}
		} else if stoppedSince.IsZero() {
			stoppedSince = time.Now()
		}
		pause := p.RetryAfter
		if chainread.Moved(err) {
			pause = movePause
		}
		switch cause := cmp.Or(context.Cause(db.life), context.Cause(ctx)); {
		case cause != nil:
			return db.broker.ExplainTimeout(op.failed(cause, uncertain))
		case !temporary, uncertain && op.atMostOnce, !op.changes && errors.Is(err, catalog.ErrRolledBack),
			!stoppedSince.IsZero() && time.Since(stoppedSince) >= client.DefaultPatience:
			return op.failed(p, uncertain)
		}
		if err := wakeup.Wait(ctx, pause); err != nil {
			return op.failed(fmt.Errorf("%w: %w", err, p), uncertain)
		}
	}
}

// untilClose ends with the DB and has the values of a caller's context that never ends. It costs
// less than merging two contexts, which takes a tenth of an append's CPU time.
type untilClose struct {
	context.Context
	caller context.Context
}

func (c untilClose) Value(key any) any {
	if v := c.caller.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key) // context.Cause needs this
}

func (op operation) failed(err error, uncertain bool) error {
	name := op.name
	if op.stream != "" {
		name += " " + strconv.Quote(op.stream)
	}
	if uncertain {
		return fmt.Errorf("%s: %w: it may have been applied: %w", name, client.ErrUnknown, err)
	}
	return fmt.Errorf("%s: %w", name, err)
}

// admit counts a request in db.requests unless it returns an error.
func (db *DB) admit(changes bool) error {
	db.mu.RLock()
	defer db.mu.RUnlock()
	switch {
	case db.life.Err() != nil:
		return context.Cause(db.life)
	case changes && db.broker.Role() != broker.RoleWriter:
		return ErrReadOnly
	}
	db.requests.Add(1)
	return nil
}

// sessionFor returns the session of an attempt. Changes keep no state in theirs, so they share one.
func (db *DB) sessionFor(ctx context.Context, op operation) *broker.Session {
	if !op.changes {
		return db.session(ctx)
	}
	s := db.changing.Load()
	if s == nil || s.Outdated() {
		s = db.session(ctx)
		db.changing.Store(s)
	}
	return s
}

// session begins a session in the newest epoch.
func (db *DB) session(ctx context.Context) *broker.Session {
	db.refresh(ctx)
	return db.broker.As(broker.Caller{})
}

// refresh moves a read-only DB to the newest epoch.
func (db *DB) refresh(ctx context.Context) {
	if db.broker.Role() == broker.RoleReader {
		_ = db.broker.Refresh(ctx) // the operation reports a catalog failure itself
	}
}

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
