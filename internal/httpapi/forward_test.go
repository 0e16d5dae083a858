package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// peer is one of several writers of a site.
type peer struct {
	fenced bool // its writer has been closed with that error
	*httptest.Server
	site   *site
	writer *localtier.Writer
	remote *Remote
	served *server
	hold   time.Duration
	steal  bool
	tokens *access.Tokens
	routes atomic.Pointer[http.Handler]

	forwarded     atomic.Int64
	dropResponse  atomic.Bool // once
	authorization atomic.Pointer[string]
}

// newPeerPair returns the owners of shards 0 and 1.
func newPeerPair(t testing.TB) (a, b *peer) {
	s := newSite(t, 2)
	s.must(s.writer.Close(t.Context()))
	return s.newPeer(0), s.newPeer(1)
}

func (s *site) newPeer(shard segment.Shard) *peer {
	transport := &http.Transport{MaxIdleConnsPerHost: MaxRequests}
	p := &peer{site: s, remote: &Remote{Transport: transport}}
	p.Server = testport.NewServer(s.t, p)
	p.own(shard)
	s.t.Cleanup(func() {
		transport.CloseIdleConnections()
		p.Close()
		if !p.fenced {
			s.must(p.writer.Close(context.Background()))
		}
	})
	return p
}

func (p *peer) own(shard segment.Shard) {
	s := p.site
	var err error
	p.writer, err = localtier.Open(s.t.Context(), localtier.Options{
		Dir: s.t.TempDir(), Catalog: s.cat, Classes: s.classes, Topology: s.topo, Shards: []segment.Shard{shard}, Address: p.URL, Steal: p.steal,
		Config: localtier.Config{MinFreeDisk: -1, WAL: wal.Config{Preallocate: wal.PreallocateOff, SegmentAge: time.Hour}, ProducerWindow: s.window},
	})
	s.must(err)
	p.serve()
}

// serve directs requests to the peer's writer.
func (p *peer) serve() {
	s := p.site
	if p.served != nil {
		p.served.Broker.Serve(p.writer, s.topo)
		return
	}
	p.served = serverOf(setup{
		Writer: p.writer, Reader: s.reader, Catalog: s.cat, Trimmer: s.cat, Streams: streamops.New(s.cat, s.classes, s.reader),
		Classes: s.classes, Epoch: 1, Shards: 2, Remote: p.remote, Hold: p.hold, Tokens: p.tokens, Events: s.cat,
	})
	p.routes.Store(new(p.served.handler()))
}

func (p *peer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(forwardHeader) == forwardDone {
		p.forwarded.Add(1)
		p.authorization.Store(new(r.Header.Get("Authorization")))
	}
	if p.dropResponse.Swap(false) {
		(*p.routes.Load()).ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	}
	(*p.routes.Load()).ServeHTTP(w, r)
}

// expect sends "METHOD PATH" and checks the response's status and a part of its body.
func (p *peer) expect(request, body string, status int, part string, header ...string) {
	t := p.site.t
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(t.Context(), method, p.URL+path, strings.NewReader(body))
	r.RequestURI = ""
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := p.Client().Do(r)
	if err != nil {
		t.Error(err)
		return
	}
	got, err := io.ReadAll(resp.Body)
	if part == errorLineStart && errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil // a response breaks off after its error line
	}
	if err = errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != status || !strings.Contains(string(got), part) {
		t.Errorf("%s: %d %s, %v; want %d with %s", request, resp.StatusCode, got, err, status, part)
	}
}

// nameOnShard returns a stream name that needs escaping, and its path.
func nameOnShard(prefix string, shard segment.Shard) (name, path string) {
	for name = prefix + "/ ."; segment.ShardOf(name, 2) != shard; {
		name += "x"
	}
	return name, "/v1/streams/" + url.PathEscape(name)
}

func TestOwnerBoundRoutesAreForwarded(t *testing.T) {
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	const consumer = "/v1/shards/1/consumers/c"
	for i, step := range []struct{ request, body, part string }{
		{"POST " + stream + "/rows?if_last=none", "one\ntwo", `"last":2`},
		{"GET " + stream + "/rows", "", "two"},
		{"GET /v1/shards/1/rows", "", "two"},
		{"PUT " + consumer, "", `"lag":2`},
		{"POST " + consumer + "/pull", "", "two"},
		{"POST " + consumer + "/ack", `{"seq":1}`, `"lag":1`},
		{"GET /v1/shards/1/consumers", "", `"cursor":1`},
		{"DELETE " + consumer, "", "removed"},
		{"POST " + stream + "/trim", `{"below":2}`, `"seq":2`},
		{"DELETE " + stream, "", `"deleted":true`},
		{"POST " + stream + "/rows", "three", `"last":3`},
		{"POST /v1/flush", "", "flushed"},
	} {
		token := fmt.Sprint("Bearer ", i)
		a.expect(step.request, step.body, http.StatusOK, step.part, "Authorization", token)
		if n := b.forwarded.Swap(0); n != 1 || *b.authorization.Load() != token {
			t.Errorf("%s: forwarded %d times, want once with the caller's token", step.request, n)
		}
	}
	a.expect("GET "+stream+"/rows?follow=true&limit=1", "", http.StatusOK, "three")
	if n := b.writer.Status()[0].Unabsorbed; n != 0 {
		t.Errorf("%d rows are unpublished after a flush", n)
	}
	a.expect("POST "+stream+"/rows", "x", http.StatusPreconditionFailed, `.3"`, "If-Match", `"1.2"`)
	a.expect("POST "+stream+"/rows", "x", http.StatusPreconditionFailed, "expected none", "If-None-Match", "*")
	a.expect("POST "+stream+"/rows", "x", http.StatusBadRequest, "If-None-Match", "If-None-Match", "1.2")
	a.expect("POST "+stream+"/trim", `{"before":"0"}`, http.StatusBadRequest, "1970")
	a.expect("POST "+stream+"/rows?if_last=", "x", http.StatusBadRequest, "if_last")
	a.expect("POST "+stream+"/rows", "x", http.StatusMisdirectedRequest, b.URL, forwardHeader, forwardOff)
	a.expect("POST "+stream+"/rows", "x", http.StatusMisdirectedRequest, "not-owner", forwardHeader, forwardDone)

	b.Close()
	a.expect("GET "+stream+"/rows", "", http.StatusConflict, "unpublished-rows")
	a.expect("GET "+stream+"/rows?published=true", "", http.StatusOK, "three")
	a.expect("POST /v1/flush", "", http.StatusServiceUnavailable, b.URL)
}

func TestFlushWithAnOwnerDown(t *testing.T) {
	a, b := newPeerPair(t)
	const flush = "POST /v1/flush"
	_, remote := nameOnShard("s", 1)
	a.expect("POST "+remote+"/rows", "x", http.StatusOK, "")
	a.expect(flush, "", http.StatusOK, `{"status":"flushed"}`)
	b.Close()
	a.expect(flush, "", http.StatusOK, `"skipped":[1]`)
	a.expect(flush, "", http.StatusOK, `{"status":"flushed"}`, flushHeader, "0")
	for _, scope := range []string{"all", "0, 1"} {
		a.expect(flush, "", http.StatusServiceUnavailable, b.URL, flushHeader, scope)
	}
	for _, scope := range []string{"any", "0,", "-1", "65536"} {
		a.expect(flush, "", http.StatusBadRequest, flushHeader, flushHeader, scope)
	}
}

// restart forgets everything that the process knew about other writers.
func (p *peer) restart(shard segment.Shard) {
	p.site.must(p.writer.Close(p.site.t.Context()))
	p.served = nil
	p.own(shard)
}

func TestFlushFailsWhileForwardedRowsAreUnconfirmed(t *testing.T) {
	for name, fault := range map[string]func(a, b *peer){
		"the forwarder restarted": func(a, b *peer) { a.restart(0); b.Close() },
		"the lease ended": func(a, b *peer) {
			row, err := a.site.cat.Chain(t.Context(), segment.Chain{Epoch: 1, Shard: 1})
			a.site.must(errors.Join(err, a.site.cat.ReleaseChain(t.Context(), row.Chain, row.Owner, row.Term)))
			b.Close()
		},
		"another writer has the owner's address": func(a, b *peer) { b.routes.Store(a.routes.Load()) },
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newPeerPair(t)
			_, remote := nameOnShard("s", 1)
			a.expect("POST "+remote+"/rows", "x", http.StatusOK, "")
			fault(a, b)
			var flushes sync.WaitGroup
			for _, scope := range []string{"", "1", "all"} {
				flushes.Go(func() {
					a.expect("POST /v1/flush", "", http.StatusServiceUnavailable, "lease-lost", flushHeader, scope)
				})
			}
			flushes.Wait()
		})
	}
}

func TestGoClientWaitsForAnOwnerThatWasNeverReached(t *testing.T) {
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	var dials atomic.Int64
	a.remote.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if dials.Add(1) == 1 {
			return nil, errors.New("connection refused")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	a.expect("POST "+stream+"/rows", "x", http.StatusOK, `"last":1`, idempotencyHeader, "k")
	a.restart(0)
	b.Close()
	a.remote.Transport.(*http.Transport).CloseIdleConnections()
	a.skipHold()
	a.expect("POST "+stream+"/rows", "x", http.StatusServiceUnavailable, b.URL, idempotencyHeader, "k")
}

// skipHold makes requests stop waiting for an owner at once.
func (p *peer) skipHold() {
	p.hold, p.served = time.Nanosecond, nil
	p.serve()
}

func TestOwnerThatOnlyClientsCanReach(t *testing.T) {
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	a.remote.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no route to host")
	}
	a.skipHold()
	a.expect("POST "+stream+"/rows", "x", http.StatusServiceUnavailable, b.URL, idempotencyHeader, "k")
	a.expect("POST "+stream+"/rows", "x", http.StatusServiceUnavailable, b.URL)
	a.expect("POST /v1/flush", "", http.StatusOK, `"skipped":[1]`)
}

func TestClientFlushIgnoresUnrelatedOwners(t *testing.T) {
	a, b := newPeerPair(t)
	local, _ := nameOnShard("s", 0)
	_, remote := nameOnShard("s", 1)
	a.expect("POST "+remote+"/rows", "another client's", http.StatusOK, "")
	b.Close()
	c, err := sdk.New(sdk.Config{URL: a.URL, HTTP: a.Client(), Patience: -1})
	a.site.must(err)
	a.site.must(c.Flush(t.Context()))
	_, err = c.NewMultiAppender(sdk.AppendOptions{}).Append(t.Context(), map[string][]segment.Row{local: {{Payload: []byte("x")}}})
	a.site.must(err)
	a.site.must(c.Flush(t.Context()))
	if n := a.writer.Status()[0].Unabsorbed; n != 0 {
		t.Errorf("%d rows are unpublished after a flush", n)
	}
	a.expect("POST /v1/flush", "", http.StatusServiceUnavailable, b.URL)
}

func FuzzFlushScope(f *testing.F) {
	for _, seed := range []string{"all", "0, 7", ","} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if scope, err := parseFlushScope(value); err == nil && value != "" && scope.All == (len(scope.Shards) > 0) {
			t.Errorf("%q gives %+v, want either all shards or a list", value, scope)
		}
	})
}

func TestMultiStreamAppendIsSplitByOwner(t *testing.T) {
	a, b := newPeerPair(t)
	const rows = `{"payload":"a\nb","ts":"1970-01-01T00:00:00Z","txn":"t"}` + "\n" + `{"payload":""}` + "\n"
	var body, name, path string
	for i := range segment.Shard(6) {
		name, path = nameOnShard(fmt.Sprint(i), i%2)
		body += fmt.Sprintf(`{"stream":%q,"rows":2,"if_last":"none"}`+"\n", name) + rows
	}
	header := []string{"Content-Type", ndjsonType, idempotencyHeader, "k"}
	a.expect("POST /v1/rows", body, http.StatusOK, name, header...)
	if n := b.forwarded.Load(); n != 1 {
		t.Errorf("%d requests to the other owner, want 1", n)
	}
	// These succeed only if the forwarded rows were identical.
	b.expect("POST /v1/rows", body, http.StatusOK, name, header...)
	b.expect("POST "+path+"/rows?if_last=none", rows, http.StatusOK, name, header...)
	a.expect("POST /v1/rows", body, http.StatusPreconditionFailed, "condition-failed", header[:2]...)
	if next := b.writer.Status()[0].NextSeq; next != 7 {
		t.Errorf("%d rows are stored, want 6", next-1)
	}
}

func TestLostForwardedResponseStoresRowsOnce(t *testing.T) {
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	b.dropResponse.Store(true)
	a.expect("POST "+stream+"/rows", "x", http.StatusServiceUnavailable, "may have been applied")
	b.dropResponse.Store(true)
	a.expect("POST "+stream+"/rows?producer=p&sequence=1", "x", http.StatusOK, `"last":2`)
}

func (p *peer) isHolding() bool {
	return p.served.Broker.Stats().Outages > 0
}

func TestRequestsWaitForTheNextOwner(t *testing.T) {
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	a.expect("POST "+stream+"/rows", "x", http.StatusOK, `"last":1`)
	a.site.must(b.writer.Close(t.Context()))
	for _, p := range []*peer{a, b} {
		p.expect("GET "+stream+"/rows", "", http.StatusOK, endLine, endMarkerHeader, "true")
	}
	var waiting sync.WaitGroup
	for _, p := range []*peer{a, b} {
		waiting.Go(func() { p.expect("POST "+stream+"/rows", "x", http.StatusOK, `"rows":1`) })
		for !p.isHolding() && !t.Failed() {
			time.Sleep(time.Millisecond)
		}
		waiting.Go(func() { p.expect("POST /v1/shards/1/consumers/c/pull", "", http.StatusOK, `"seq":1`) })
	}
	a.site.must(a.writer.Close(t.Context()))
	a.own(1)
	b.own(0)
	waiting.Wait()
	b.expect("POST "+stream+"/rows", "x", http.StatusOK, `"last":4`)
}

func TestOnlyTheStartOfAnOutageHoldsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serverOf(setup{Catalog: memory.New(memory.Options{}), Remote: &Remote{}, Epoch: 1, Shards: 1}).Broker.As(broker.Caller{})
		for _, held := range []bool{true, false} {
			began := time.Now()
			err := s.Deliver(t.Context(), broker.Delivery{Chain: func(s *broker.Session) segment.Chain { return s.ChainOf("s") }})
			if problemOf(err).Status != http.StatusServiceUnavailable || held != (time.Since(began) > 0) {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
		}
	})
}

func TestClientGoesDirectWhenItCan(t *testing.T) {
	a, b := newPeerPair(t)
	name, _ := nameOnShard("s", 1)
	other, _ := nameOnShard("t", 1)
	for _, reachable := range []bool{true, false} {
		var refused atomic.Int64
		transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			if !reachable && address == b.Listener.Addr().String() {
				refused.Add(1)
				return nil, &net.OpError{Op: "dial", Err: errors.New("no route to host")}
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}}
		t.Cleanup(transport.CloseIdleConnections)
		c, err := sdk.New(sdk.Config{URL: a.URL, HTTP: &http.Client{Transport: transport}, Patience: -1})
		a.site.must(err)
		rows := []segment.Row{{Payload: []byte("x")}}
		acked, err := c.NewMultiAppender(sdk.AppendOptions{}).Append(t.Context(), map[string][]segment.Row{name: rows, other: rows})
		a.site.must(err)
		o := sdk.AppendOptions{IfLast: acked[0].LastToken}
		appender := c.NewAppender(name, o)
		for range 2 {
			_, err := appender.Append(t.Context(), rows)
			a.site.must(err)
		}
		if _, err := c.Append(t.Context(), name, rows, o); !errors.Is(err, sdk.ErrCondition) {
			t.Errorf("an outdated position: %v", err)
		}
		a.site.must(c.Flush(t.Context()))
		if n := b.forwarded.Swap(0); (n == 0) != reachable || refused.Load() > 1 || b.writer.Status()[0].Unabsorbed > 0 {
			t.Errorf("reachable %t: %d forwarded, %d refused, %+v", reachable, n, refused.Load(), b.writer.Status())
		}
	}
}

// BenchmarkForwarding alternates between the owner and another writer, with 8 clients and rows of 200 bytes.
func BenchmarkForwarding(b *testing.B) {
	for _, rows := range []int{1, 100, 1000} {
		b.Run(fmt.Sprint("rows=", rows), func(b *testing.B) {
			other, owner := newPeerPair(b)
			_, stream := nameOnShard("s", 1)
			body := strings.Repeat(strings.Repeat("x", 199)+"\n", rows)
			took := map[*peer]time.Duration{}
			for _, p := range []*peer{owner, other} {
				p.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = 8
			}
			for b.Loop() {
				for _, p := range []*peer{owner, other} {
					began := time.Now()
					var clients sync.WaitGroup
					for range 8 {
						clients.Go(func() {
							for range 10 {
								p.expect("POST "+stream+"/rows", body, http.StatusOK, "")
							}
						})
					}
					clients.Wait()
					took[p] += time.Since(began)
				}
			}
			b.ReportMetric(took[owner].Seconds()/took[other].Seconds(), "forwarded/direct")
		})
	}
}
