package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// forwardHeader controls forwarding. A server that can forward sends it as "true" when it names an owner.
const (
	forwardHeader = "Strandline-Forward"
	forwardOff    = "false" // the client goes to the owner itself
	forwardDone   = "done"  // the request was forwarded once, which is the limit
)

// onBehalfHeader carries broker.Caller.OnBehalfOf.
const onBehalfHeader = "Strandline-On-Behalf-Of"

// runHeader carries Deps.Run in the response to /healthz.
const runHeader = "Strandline-Run"

// topicsChangedHeader in a request for /healthz makes a writer poll the topics. That route needs no
// token, which a Kafka principal would lack, and older releases ignore the header.
const topicsChangedHeader = "Strandline-Topics-Changed"

const (
	// peerCallTime exceeds the owner's own limit for a request, so that its error arrives first.
	peerCallTime = unaryTime + writeTime
	// localAppendTime limits a forwarded append that waits only for the owner's disk.
	localAppendTime = 30 * time.Second
)

// forwardedHeaders are the request headers that an owner receives.
var forwardedHeaders = []string{
	"Authorization", "Accept", "Content-Type", "Content-Encoding", "Traceparent", "Tracestate", "User-Agent",
	idempotencyHeader, producersOfHeader, lastEventHeader, endMarkerHeader, requestHeader, decodeHeader,
	LocalUserHeader, clientHeader,
}

// Remote is the broker's transport between writers.
type Remote struct {
	// Transport must add no authority of its own, unless the process has only one caller.
	Transport http.RoundTripper
	// Own is used for callers with broker.ForwardAsWriter.
	Own Identity
	// EffectiveAck is that of this writer, which the owner is assumed to share. It only selects
	// time limits, and may be nil.
	EffectiveAck func(localtier.Ack) localtier.Ack
	// Deployment, if set, makes a server of another one refuse the request. After a crash, such
	// a server may be listening at the owner's address.
	Deployment segment.UUID
}

// appendTime returns the time limit of a forwarded append.
func (p *Remote) appendTime(ack localtier.Ack) time.Duration {
	if p.EffectiveAck != nil {
		ack = p.EffectiveAck(ack)
	}
	if ack == localtier.AckLocal {
		return localAppendTime
	}
	return peerCallTime
}

// Identity is how a writer calls others under its own name.
type Identity struct {
	Transport http.RoundTripper
	// Token replaces the caller's token. It may be nil.
	Token func(context.Context) (string, error)
}

func (id *Identity) authorize(req *http.Request) error {
	if id.Token == nil {
		return nil
	}
	token, err := id.Token(req.Context())
	req.Header.Set("Authorization", "Bearer "+token)
	return err
}

// ownerRefusal is a problem that an owner returned. It is passed on unchanged.
type ownerRefusal struct {
	problem
	retryAfter time.Duration
}

func (e *ownerRefusal) Error() string { return e.Unwrap().Error() }

func (e *ownerRefusal) Unwrap() error {
	from, _ := broker.ParsePosition("from", e.From, 0) // most problems have none
	return &broker.OwnerError{Code: e.Code, Message: cmp.Or(e.Detail, e.Title), RetryAfter: e.retryAfter, From: from.Pos}
}

// peerCall is a request to another writer.
type peerCall struct {
	method, target string
	header         http.Header
	body           []byte
	asWriter       bool
	// keepsToken sends the caller's token even with asWriter, so that the owner applies its limits.
	keepsToken bool
	// callerName tells the owner whose request it is, if the writer's token replaces the caller's.
	callerName string
}

// callFor returns a request on behalf of a caller.
func callFor(c broker.Caller, method, target string) peerCall {
	header := http.Header{}
	for name, value := range map[string]string{
		requestHeader: c.RequestID, "Traceparent": c.TraceParent, "Tracestate": c.TraceState,
		LocalUserHeader: url.PathEscape(c.LocalUser), clientHeader: c.Address,
	} {
		if value != "" {
			header.Set(name, value)
		}
	}
	if c.Token != "" {
		header.Set("Authorization", "Bearer "+c.Token)
	}
	return peerCall{method: method, target: target, header: header, asWriter: c.Forwarding == broker.ForwardAsWriter}
}

// Flush implements broker.Remote.
func (p *Remote) Flush(ctx context.Context, owner string, c broker.Caller) ([]segment.Shard, error) {
	got, err := callPeer[flushResult](ctx, p, owner, callFor(c, http.MethodPost, "/v1/flush"))
	return got.Shards, err
}

var errOtherDeployment = errors.New("that address now serves another deployment")

// errBadAddress means that no request was sent.
var errBadAddress = errors.New("invalid writer address")

// headHealth requests another writer's /healthz.
func (p *Remote) headHealth(ctx context.Context, address string, header http.Header) (status int, _ http.Header, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, strings.TrimSuffix(address, "/")+"/healthz", http.NoBody)
	if err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errBadAddress, err)
	}
	maps.Copy(req.Header, header)
	resp, err := p.Transport.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	_ = resp.Body.Close() // it is empty
	return resp.StatusCode, resp.Header, nil
}

// Responds implements broker.Remote. Any response that Transport returns counts.
func (p *Remote) Responds(ctx context.Context, owner string) bool {
	_, _, err := p.headHealth(ctx, owner, nil)
	if errors.Is(err, errBadAddress) {
		return true // the request itself reports the invalid address
	}
	return err == nil || refusedByTLS(err)
}

// TopicsChanged implements broker.Remote.
func (p *Remote) TopicsChanged(ctx context.Context, owner string) {
	_, _, _ = p.headHealth(ctx, owner, http.Header{topicsChangedHeader: {"true"}}) // the owner also polls
}

// Identify is the function of that name in assign.Network.
func (p *Remote) Identify(ctx context.Context, address string) (run string, _ error) {
	status, header, err := p.headHealth(ctx, address, nil)
	var op *net.OpError
	switch {
	case errors.As(err, &x509.UnknownAuthorityError{}), errors.As(err, &op) && op.Op == "remote error":
		// The certificate has the right name, but this writer lacks --ca or --client-cert. It
		// redirects clients instead of forwarding.
		return "", errors.ErrUnsupported
	case err != nil:
		return "", err
	}
	if status >= http.StatusInternalServerError {
		return "", fmt.Errorf("/healthz returned status %d", status)
	}
	return header.Get(runHeader), nil
}

// send makes one attempt and follows no redirect. A 421 becomes localtier.ErrNotOwner.
func (p *Remote) send(ctx context.Context, owner string, c peerCall) (*http.Response, error) {
	var dialled, connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { dialled.Store(true); connected.Store(false) }, // also before a safe resend
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	req, err := http.NewRequestWithContext(ctx, c.method, owner+c.target, bytes.NewReader(c.body))
	if err != nil {
		return nil, &broker.UnreachableError{Owner: owner, Cause: err, Redirect: true}
	}
	for _, name := range forwardedHeaders {
		for _, value := range c.header.Values(name) {
			req.Header.Add(name, value)
		}
	}
	req.Header.Set(forwardHeader, forwardDone)
	if p.Deployment != (segment.UUID{}) {
		req.Header.Set(DeploymentHeader, p.Deployment.String())
	}
	if path, _, _ := strings.Cut(c.target, "?"); strings.Contains(path, "%") {
		req.Header.Set(pathHeader, path)
	}
	transport := p.Transport
	if c.asWriter {
		transport = p.Own.Transport
	}
	if c.asWriter && !c.keepsToken {
		if c.callerName != "" {
			req.Header.Set(onBehalfHeader, c.callerName)
		}
		if err := p.Own.authorize(req); err != nil {
			return nil, &broker.UnreachableError{Owner: owner, Cause: err, Redirect: true}
		}
	}
	resp, err := transport.RoundTrip(req)
	switch {
	case err == nil:
	case ctx.Err() == nil && (!dialled.Load() || refusedByTLS(err)):
		return nil, &broker.UnreachableError{Owner: owner, Cause: err, Redirect: true}
	default:
		if idle, ok := transport.(interface{ CloseIdleConnections() }); ok && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
			idle.CloseIdleConnections() // they are probably dead too
		}
		return nil, &broker.UnreachableError{Owner: owner, Cause: err, Sent: connected.Load()}
	}
	if wanted, theirs := req.Header.Get(DeploymentHeader), resp.Header.Get(DeploymentHeader); wanted != "" && theirs != "" && theirs != wanted {
		mayBeApplied := c.method != http.MethodGet && resp.StatusCode != http.StatusMisdirectedRequest
		return nil, &broker.UnreachableError{Owner: owner, Cause: errors.Join(errOtherDeployment, resp.Body.Close()), Sent: mayBeApplied}
	}
	if resp.StatusCode == http.StatusMisdirectedRequest {
		_, _ = readResponse(owner, resp) // only frees the connection
		return nil, errors.Join(localtier.ErrNotOwner, resp.Body.Close())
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
		return nil, &broker.UnreachableError{Owner: owner, Cause: err, Sent: true}
	}
	return body, nil
}

// callPeer sends a request whose response is a JSON document.
func callPeer[T any](ctx context.Context, p *Remote, owner string, c peerCall) (out T, err error) {
	ctx, cancel := context.WithTimeout(ctx, peerCallTime)
	defer cancel()
	resp, err := p.send(ctx, owner, c)
	if err != nil {
		return out, err
	}
	defer func() { _ = resp.Body.Close() }() // read to its end
	body, err := readResponse(owner, resp)
	if err != nil {
		return out, err
	}
	refusal := &ownerRefusal{}
	switch ok := resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusMultiStatus; {
	case ok && json.Unmarshal(body, &out) == nil:
		return out, nil
	case !ok && json.Unmarshal(body, &refusal.problem) == nil && refusal.Code != "":
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // optional
		refusal.Status, refusal.retryAfter = resp.StatusCode, time.Duration(seconds)*time.Second
		refusal.explainRefusedToken(owner)
		return out, refusal
	}
	return out, &broker.UnreachableError{Owner: owner, Cause: fmt.Errorf("unexpected body with status %d", resp.StatusCode), Sent: true}
}
