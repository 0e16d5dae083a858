package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/localtier"
)

// forwardHeader controls forwarding. A server that can forward sends it as "true" when it names an owner.
const (
	forwardHeader = "Strandline-Forward"
	forwardOff    = "false" // the client goes to the owner itself
	forwardDone   = "done"  // the request was forwarded once, which is the limit
)

// forwardedHeaders are the request headers that an owner receives.
var forwardedHeaders = []string{
	"Authorization", "Accept", "Content-Type", "Content-Encoding", "If-Match", "If-None-Match", "Traceparent", "Tracestate",
	idempotencyHeader, lastEventHeader, endMarkerHeader, requestHeader,
}

// peerError means that a request could not be delivered to the owner.
type peerError struct {
	owner string
	cause error
	sent  bool // it may have been applied
	// redirect is set if the client has a better chance of reaching the owner than this server.
	redirect bool
}

func (e *peerError) Error() string {
	switch {
	case e.sent:
		return fmt.Sprintf("no response from the owner %s: %v; the request may have been applied: retry it with the same key or producer", e.owner, e.cause)
	case e.redirect:
		return fmt.Sprintf("cannot forward to the owner %s: %v; send the request there, or check the writers' --advertise, --ca and --client-cert", e.owner, e.cause)
	case e.owner == "":
		return fmt.Sprintf("%v: retry, or see strandline status", e.cause)
	}
	return fmt.Sprintf("cannot forward to the owner %s: %v; retry, or see strandline status", e.owner, e.cause)
}

func (e *peerError) retryable(d delivery) bool { return !e.redirect && (!e.sent || d.repeatable) }

// problem reuses a code: released clients retry lease-lost for a limited time and treat its
// outcome as unknown. They would retry a new code forever.
func (e *peerError) problem() problem {
	p := problem{Status: http.StatusServiceUnavailable, Code: "lease-lost", Title: "the shard's owner is unavailable", Detail: e.Error(), Owner: e.owner}
	if e.redirect {
		p.Status, p.Code = http.StatusMisdirectedRequest, "not-owner"
	}
	return p
}

// OwnerError is an owner's refusal of a forwarded request.
type OwnerError struct {
	problem
	RetryAfter time.Duration
}

func (e *OwnerError) Error() string {
	return fmt.Sprintf("%s (%s)", cmp.Or(e.Detail, e.Title), e.Code)
}

// peerCall is a request to another writer.
type peerCall struct {
	method, target string
	header         http.Header // the caller's
	body           []byte
	transport      http.RoundTripper // nil: that of the Peers
}

// send makes one attempt and follows no redirect. A 421 becomes localtier.ErrNotOwner.
func (p *Peers) send(ctx context.Context, owner string, c peerCall) (*http.Response, error) {
	var dialled, connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { dialled.Store(true); connected.Store(false) }, // also before a safe resend
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	req, err := http.NewRequestWithContext(ctx, c.method, owner+c.target, bytes.NewReader(c.body))
	if err != nil {
		return nil, &peerError{owner: owner, cause: err, redirect: true}
	}
	for _, name := range forwardedHeaders {
		for _, value := range c.header.Values(name) {
			req.Header.Add(name, value)
		}
	}
	req.Header.Set(forwardHeader, forwardDone)
	resp, err := cmp.Or(c.transport, p.transport).RoundTrip(req)
	switch {
	case err == nil:
	case ctx.Err() == nil && (!dialled.Load() || refusedByTLS(err)):
		return nil, &peerError{owner: owner, cause: err, redirect: true}
	default:
		return nil, &peerError{owner: owner, cause: err, sent: connected.Load()}
	}
	peer := p.peer(owner)
	peer.locked(func() { peer.reached = true })
	if resp.StatusCode == http.StatusMisdirectedRequest {
		_, _ = readResponse(owner, resp) // only frees the connection
		return nil, errors.Join(localtier.ErrNotOwner, resp.Body.Close())
	}
	if c.method != http.MethodGet && c.method != http.MethodHead && c.target != "/v1/flush" {
		p.noteChange(ctx, owner)
	}
	return resp, nil
}

func refusedByTLS(err error) bool {
	var cert *tls.CertificateVerificationError
	var record tls.RecordHeaderError
	var op *net.OpError
	return errors.As(err, &cert) || errors.As(err, &record) || errors.As(err, &op) && op.Op == "remote error"
}

func readResponse(owner string, resp *http.Response) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, MaxBodyBytes))
	if err != nil {
		return nil, &peerError{owner: owner, cause: err, sent: true}
	}
	return body, nil
}

// callPeer sends a request whose response is a JSON document.
func callPeer[T any](ctx context.Context, p *Peers, owner string, c peerCall) (out T, err error) {
	resp, err := p.send(ctx, owner, c)
	if err != nil {
		return out, err
	}
	defer func() { _ = resp.Body.Close() }() // read to its end
	body, err := readResponse(owner, resp)
	if err != nil {
		return out, err
	}
	refusal := &OwnerError{}
	switch ok := resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusMultiStatus; {
	case ok && json.Unmarshal(body, &out) == nil:
		return out, nil
	case !ok && json.Unmarshal(body, &refusal.problem) == nil && refusal.Code != "":
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // optional
		refusal.Status, refusal.RetryAfter = resp.StatusCode, time.Duration(seconds)*time.Second
		return out, refusal
	}
	return out, &peerError{owner: owner, cause: fmt.Errorf("unexpected body with status %d", resp.StatusCode), sent: true}
}
