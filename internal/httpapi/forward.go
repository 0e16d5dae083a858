package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// readPatience is how long a read waits for a silent owner before it falls back to the bucket.
const readPatience = 20 * time.Second

// formerOwnerProbe is the interval and the time limit of the probes in cancelIfFrozen.
const formerOwnerProbe = 2 * time.Second

// ownerBound reports whether a route concerns one shard, and so belongs at its owner.
func ownerBound(r Route) bool {
	return strings.HasPrefix(r.Pattern, streamPattern) || strings.HasPrefix(r.Pattern, shardPattern) || r.Pattern == groupPattern
}

// target is the chain that a request concerns. For an invalid request it is the zero Chain, which
// is handled here like any chain of an earlier epoch.
func target(session *broker.Session, r *http.Request) segment.Chain {
	if stream := r.PathValue("stream"); stream != "" && broker.CheckReadable(stream) == nil {
		return session.ChainOf(stream)
	}
	if r.URL.Path == groupPattern {
		return session.ChainOf(r.URL.Query().Get("name"))
	}
	if ref, err := shardOf(r); err == nil {
		return session.Chain(ref)
	}
	return segment.Chain{}
}

// offerForwarding tells a redirected client that it has an alternative to the owner's address.
func (s *server) offerForwarding(w http.ResponseWriter, p *problem) {
	if s.Remote != nil && p.Status == http.StatusMisdirectedRequest {
		w.Header().Set(forwardHeader, "true")
	}
}

// atOwner serves a route at the owner of the request's shard. It runs inside the access guard.
func (s *server) atOwner(route route, next http.Handler) http.Handler {
	if s.Remote == nil || !ownerBound(route.Route) {
		return next
	}
	appends := route.Method == http.MethodPost && route.Pattern == rowsPattern
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		forwarded := headerValue(r.Header, forwardHeader) == forwardDone
		if appends && !forwarded && s.Broker.StreamLog(r.PathValue("stream")).Exists() {
			next.ServeHTTP(w, r) // the broker handles a move without a copy of the body
			return
		}
		session := s.session(w, r)
		here := session.Owns(target(session, r))
		f := &forwarding{server: s, route: route, local: next, appends: appends, w: w, r: r}
		places := s.places.forwards
		if appends {
			places = s.places.appendForwards(s.ackOf(r))
		} else if waits(r) {
			places = s.places.follows
		}
		var err error
		switch {
		case forwarded:
			err = f.deliver(session)
		case !session.Forwards() && session.Automatic() && !appends && !isFollow(r):
			err = f.run(session)
		case !session.Forwards(), isFollow(r), isPublishedRead(r), !here && isFilteredRead(r):
			next.ServeHTTP(w, r)
		case here:
			err = f.run(session)
		case !take(places, accountOf(w), func() { err = f.run(session) }):
			err = broker.ErrBusy
		}
		if err != nil {
			writeWithin(w, writeTime)
			s.fail(w, r, err)
		}
	})
}

// isFollow reports whether a request follows rows. The broker serves it on any writer, so that it
// outlives the owner and shares one upstream with other followers.
func isFollow(r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	follows, _ := strconv.ParseBool(r.URL.Query().Get("follow")) // the route rejects a bad value
	return follows
}

// isPublishedRead reports whether a request is for rows that any server has.
func isPublishedRead(r *http.Request) bool {
	published, _ := strconv.ParseBool(r.URL.Query().Get("published")) // the route rejects a bad value
	return published
}

// forwarding is one HTTP request that may be served here or by another writer.
type forwarding struct {
	server  *server
	route   route
	local   http.Handler
	appends bool
	w       http.ResponseWriter
	r       *http.Request
	body    []byte // as it was sent
}

// localAttempt is the response writer of one attempt to serve a forwarding here. The route uses
// its session, and writes no response if the shard has moved.
type localAttempt struct {
	http.ResponseWriter
	session *broker.Session
	appends bool
	moved   error // why the route wrote no response
}

// Unwrap is for http.ResponseController.
func (a *localAttempt) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// retriedElsewhere reports whether an error is left to the forwarding instead of being sent.
func retriedElsewhere(w http.ResponseWriter, err error) bool {
	attempt, ok := w.(*localAttempt)
	if !ok {
		return false
	}
	if !attempt.appends && errors.Is(err, localtier.ErrClosed) {
		err = localtier.ErrClosed
	}
	if !chainread.Moved(err) {
		return false
	}
	attempt.moved = err
	return true
}

// run keeps a copy of the body, so that the request can be sent more than once.
func (f *forwarding) run(session *broker.Session) (err error) {
	s, r := f.server, f.r
	limit := min(f.route.bodyRule().limit, MaxBodyBytes)
	if r.ContentLength > limit {
		return &http.MaxBytesError{Limit: limit}
	}
	if r.ContentLength != 0 {
		ack := localtier.AckLocal
		if f.appends {
			ack = s.ackOf(r)
		}
		held := s.Bodies.newRoom(accountOf(f.w), ack)
		defer held.release()
		grow := func(n int) error {
			if n <= freeBytes && !f.appends {
				return nil
			}
			return held.grow(int64(n))
		}
		if f.body, err = readAll(http.MaxBytesReader(f.w, r.Body, limit), nil, int(r.ContentLength)+1, grow); err != nil {
			return err
		}
		held.shrink(int64(cap(f.body)))
	}
	return f.deliver(session)
}

func (f *forwarding) deliver(session *broker.Session) error {
	r := f.r
	repeatable := r.Method != http.MethodDelete
	if f.appends {
		repeatable = r.Header.Get(idempotencyHeader) != "" || r.URL.Query().Has("producer")
	}
	return session.Deliver(r.Context(), broker.Delivery{
		Chain: func(s *broker.Session) segment.Chain { return target(s, r) },
		Local: f.serve, Remote: f.relay, Repeatable: repeatable, Fallback: !f.appends,
		Appends: f.route.Scope == ScopeAppend,
		Deletes: r.Method == http.MethodDelete && f.route.Pattern == streamPattern,
	})
}

// serve runs the route here. With an error, it has written no response.
func (f *forwarding) serve(session *broker.Session) error {
	r := *f.r // each attempt has its own Body
	if f.body != nil {
		r.Body = io.NopCloser(bytes.NewReader(f.body))
	}
	attempt := &localAttempt{ResponseWriter: f.w, session: session, appends: f.appends}
	f.local.ServeHTTP(attempt, &r)
	if attempt.moved != nil {
		for _, name := range []string{servedByHeader, termHeader, epochHeader, ownerHeader, completeHeader, assumedEpochHeader, endMarkerHeader, openTransactionHeader, http.TrailerPrefix + openTransactionHeader} {
			f.w.Header().Del(name)
		}
	}
	return attempt.moved
}

// relay sends the request to the owner. With an error, it has written no response.
func (f *forwarding) relay(whileOwner context.Context, owner string) error {
	ctx, cancel := context.WithCancelCause(f.r.Context())
	defer cancel(nil)
	unwatch := context.AfterFunc(whileOwner, func() { cancel(context.Cause(whileOwner)) })
	defer unwatch()
	patience := peerCallTime
	if f.route.Method == http.MethodGet {
		patience = readPatience
	} else if f.appends {
		patience = f.server.Remote.appendTime(localtier.Ack(f.r.URL.Query().Get("ack")))
	}
	silent := time.AfterFunc(patience, func() { cancel(context.DeadlineExceeded) })
	defer silent.Stop()
	target, err := relayedTarget(f.r)
	if err != nil {
		return err
	}
	header := f.r.Header.Clone()
	header.Set(requestHeader, requestID(f.w))
	if !f.appends {
		header.Set(clientHeader, callerOf(f.w, f.r).Address)
	}
	if f.server.Guard != nil { // an older owner does not accept Basic
		if token := callerOf(f.w, f.r).Token; token != "" {
			header.Set("Authorization", "Bearer "+token)
		}
	}
	resp, err := f.server.Remote.send(ctx, owner, peerCall{method: f.r.Method, target: target, header: header, body: f.body})
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // read to its end, or abandoned
	if f.route.Method != http.MethodGet {
		f.server.Broker.NoteChange(ctx, owner)
	}
	if resp.ContentLength >= 0 || resp.StatusCode == http.StatusUnauthorized {
		body, err := readResponse(owner, resp)
		if p := f.tokenRefusal(owner, resp.StatusCode, body); p != nil {
			writeProblem(f.w, *p)
		} else if err == nil {
			f.writeHeader(owner, resp)
			_, _ = f.w.Write(body) // the client may be gone
		}
		return err
	}
	// A former owner can still finish a read, unless it is frozen.
	silent.Stop()
	unwatch()
	defer context.AfterFunc(whileOwner, func() { f.cancelIfFrozen(ctx, owner, cancel) })()
	f.writeHeader(owner, resp)
	f.copyRows(ctx, resp, silent)
	for name, values := range resp.Trailer {
		f.w.Header()[http.TrailerPrefix+name] = values
	}
	return nil
}

// cancelIfFrozen ends a streamed response once a former owner lets a probe time out. One that shuts down
// refuses the probe, and still finishes its responses.
func (f *forwarding) cancelIfFrozen(ctx context.Context, owner string, cancel context.CancelCauseFunc) {
	for ctx.Err() == nil {
		probing, stop := context.WithTimeout(ctx, formerOwnerProbe)
		if !f.server.Remote.Responds(probing, owner) && probing.Err() != nil {
			cancel(localtier.ErrClosed)
		}
		<-probing.Done()
		stop()
	}
}

func (f *forwarding) writeHeader(owner string, resp *http.Response) {
	resp.Header.Del("Connection")
	resp.Header.Del("Keep-Alive")
	maps.Copy(f.w.Header(), resp.Header)
	f.w.Header().Set(ownerHeader, owner)
	f.w.Header().Set(forwardHeader, "true")
	writeWithin(f.w, writeTime)
	f.w.WriteHeader(resp.StatusCode)
}

// copyRows passes on a streamed response. If that fails or breaks off, so does this one, after an
// error line if the format has one and the last row is whole.
func (f *forwarding) copyRows(ctx context.Context, resp *http.Response, silent *time.Timer) {
	control, buf := http.NewResponseController(f.w), make([]byte, 32<<10)
	envelopes := resp.Header.Get("Content-Type") == ndjsonType
	var last lastLine
	for control.Flush() == nil {
		silent.Reset(unaryTime)
		n, err := resp.Body.Read(buf)
		writeWithin(f.w, writeTime)
		if _, gone := f.w.Write(buf[:n]); gone != nil {
			return
		}
		last.add(buf[:n])
		switch {
		case err == nil:
			continue
		case envelopes && last.isError(): // the owner has reported the cause
		case errors.Is(err, io.EOF):
			return
		case !envelopes || last.open:
			panic(http.ErrAbortHandler)
		default:
			p := problemOf(fmt.Errorf("the response from the shard's owner was interrupted: %w; resume after the last row", cmp.Or(context.Cause(ctx), localtier.ErrClosed)))
			p.RequestID = requestID(f.w)
			_, _ = fmt.Fprintf(f.w, "%s\n", errorLine(p)) // the client may be gone
		}
		breakOff(f.w, f.r)
		return
	}
	panic(http.ErrAbortHandler)
}
