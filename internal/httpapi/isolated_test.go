package httpapi

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// hungWriter holds each append until its request ends.
type hungWriter struct {
	broker.Writer
	onAppend func()
}

func (w hungWriter) AppendWith(ctx context.Context, _ string, _ []segment.Row, _ localtier.AppendOptions) (localtier.Result, error) {
	w.onAppend()
	<-ctx.Done()
	return localtier.Result{}, ctx.Err()
}

func TestIsolatedWriterSendsClientsElsewhere(t *testing.T) {
	a, b := newPeerPair(t)
	s := a.site
	var names [2]string // a stream of each shard
	for i := range 20 {
		names[segment.ShardOf(strconv.Itoa(i), 2)] = strconv.Itoa(i)
	}
	own, other := "/v1/streams/"+names[0]+"/rows", "/v1/streams/"+names[1]+"/rows"
	a.expect("POST "+own, "x\n", http.StatusOK, "")
	serving, isolate := context.WithCancelCause(t.Context())
	defer isolate(nil)
	a.routes.Store(new(handlerOf(setup{
		Writer: hungWriter{a.writer, func() { isolate(isolation.ErrIsolated) }}, Serving: func() context.Context { return serving },
		Reader: s.reader, Catalog: s.cat, Classes: s.classes, Epoch: 1, Shards: 2, Remote: a.remote, AutoAddress: a.URL,
	})))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, a.URL+own+"?follow=true", http.NoBody)
	s.must(err)
	follower, err := a.Client().Do(req)
	s.must(err)
	defer func() { _ = follower.Body.Close() }()

	a.expect("POST "+own, "x\n", http.StatusServiceUnavailable, "lease-lost") // in flight
	if _, err := io.ReadAll(follower.Body); err == nil {
		t.Error("the follower's response looks complete")
	}
	a.expect("POST "+own, "x\n", http.StatusServiceUnavailable, `"not_applied":true`)
	a.expect("POST "+own, "x\n", http.StatusMisdirectedRequest, "not-owner", forwardHeader, forwardDone)
	a.expect("POST "+other, "x\n", http.StatusOK, "")
	a.expect("GET /v1/streams", "", http.StatusServiceUnavailable, "lease-lost")
	a.expect("GET /readyz", "", http.StatusServiceUnavailable, "not-ready")
	a.expect("GET /healthz", "", http.StatusOK, "alive")

	c, err := sdk.New(sdk.Config{URL: a.URL + "," + b.URL})
	s.must(err)
	_, err = c.Append(t.Context(), names[1], []segment.Row{{Payload: []byte("x")}}, sdk.AppendOptions{})
	s.must(err)
}

func TestAnAppendToManyStreamsWaitsForTheSuccessorOfAnIsolatedOwner(t *testing.T) {
	a, b := newPeerPair(t)
	s := a.site
	var body string
	for shard := range segment.Shard(2) {
		name := "s"
		for segment.ShardOf(name, 2) != shard {
			name += "s"
		}
		body += `{"stream":"` + name + `","rows":1}` + "\nx\n"
	}
	serving, isolate := context.WithCancelCause(t.Context())
	isolate(isolation.ErrIsolated)
	isolated := handlerOf(setup{
		Writer: b.writer, Serving: func() context.Context { return serving },
		Reader: s.reader, Catalog: s.cat, Classes: s.classes, Epoch: 1, Shards: 2, Remote: b.remote, AutoAddress: b.URL,
	})
	recovered := *b.routes.Load()
	b.routes.Store(new(http.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b.forwarded.Load() > 3 {
			recovered.ServeHTTP(w, r)
			return
		}
		isolated.ServeHTTP(w, r)
	}))))
	a.expect("POST /v1/rows", body, http.StatusOK, "")
}

// slowWriter takes a second for each append.
type slowWriter struct {
	broker.Writer
	onAppend func()
}

func (w slowWriter) AppendWith(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
	w.onAppend()
	if err := wakeup.Sleep(ctx, time.Second); err != nil {
		return localtier.Result{}, err
	}
	return w.Writer.AppendWith(ctx, stream, rows, o)
}

func TestAnIsolationLetsAppendsFinishOnlyIfTheyNeedNoCatalog(t *testing.T) {
	t.Parallel()
	for continues, want := range map[bool]int{true: http.StatusOK, false: http.StatusServiceUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			s := newStorage(t, 1)
			s.open(false)
			defer func() { s.must(s.writer.Close(t.Context())) }()
			serving, isolate := context.WithCancelCause(t.Context())
			routes := handlerOf(setup{
				Writer: slowWriter{s.writer, func() { isolate(isolation.ErrIsolated) }}, Serving: func() context.Context { return serving },
				Outage:  func() *localtier.Outage { return &localtier.Outage{AppendsContinue: continues} },
				Catalog: s.cat, Epoch: 1, Shards: 1, AutoAddress: "http://self",
			})
			if rec, _ := do(t, routes, http.MethodPost, "/v1/streams/s/rows", "text/plain", strings.NewReader("x")); rec.Code != want {
				t.Errorf("appends continue = %v: got %d %s", continues, rec.Code, rec.Body)
			}
			time.Sleep(finishAppends)
		})
	}
}

func TestAutomaticWriterLimitsTheTimeOfAnAppend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStorage(t, 1)
		s.open(false)
		defer func() { s.must(s.writer.Close(t.Context())) }()
		routes := handlerOf(setup{
			Writer: hungWriter{s.writer, func() {}}, Serving: t.Context, Catalog: s.cat, Epoch: 1, Shards: 1, AutoAddress: "http://self",
		})
		rec, _ := do(t, routes, http.MethodPost, "/v1/streams/s/rows", "text/plain", strings.NewReader("x"))
		if rec.Code != http.StatusServiceUnavailable || !strings.Contains(rec.Body.String(), `"code":"timeout"`) {
			t.Errorf("%d %s", rec.Code, rec.Body)
		}
	})
}

func TestWritersReportWhetherTheyHaveTheCatalog(t *testing.T) {
	a, b := newPeerPair(t)
	b.served.Isolation = isolation.NewMonitor(nil, slog.New(slog.DiscardHandler))
	if a.remote.HasCatalog(t.Context(), b.URL) {
		t.Error("a writer without a heartbeat has the catalog")
	}
	b.served.Isolation.NoteContact(isolation.Contact{})
	if !a.remote.HasCatalog(t.Context(), b.URL) {
		t.Error("a writer with a heartbeat lacks the catalog")
	}
}
