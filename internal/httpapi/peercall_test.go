package httpapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// failingTransport returns err, or hangs if that is nil.
type failingTransport struct{ err error }

func (f failingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if f.err != nil {
		return nil, f.err
	}
	<-r.Context().Done()
	return nil, context.Cause(r.Context())
}

func TestPeerCallsHaveDeadlines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, p, c := t.Context(), &Remote{Transport: failingTransport{}}, broker.Caller{}
		for name, call := range map[string]func() error{
			"append":        func() error { _, err := p.Append(ctx, "http://b", c, &broker.Append{}); return err },
			"append many":   func() error { _, err := p.AppendMany(ctx, "http://b", c, []broker.Append{{}}); return err },
			"flush":         func() error { _, err := p.Flush(ctx, "http://b", c); return err },
			"delete prefix": func() error { _, err := p.DeletePrefix(ctx, "http://b", c, broker.PrefixDelete{}); return err },
			"read":          func() error { _, err := p.Read(ctx, "http://b", c, broker.RemoteRead{}); return err },
		} {
			limited := time.AfterFunc(time.Hour, func() { panic(name + " has no deadline") })
			if _, ok := errors.AsType[*broker.UnreachableError](call()); !ok {
				t.Errorf("%s: the owner does not count as unreachable", name)
			}
			limited.Stop()
		}
	})
}

func TestIdentify(t *testing.T) {
	t.Parallel()
	d := setup{}.deps()
	d.Run = "run-1"
	p := &Remote{Transport: InProcess{Handler: Handler(d)}}
	if run, err := p.Identify(t.Context(), "http://b/"); run != d.Run || err != nil {
		t.Errorf("%q, %v", run, err)
	}
	for cause, unchecked := range map[error]bool{x509.UnknownAuthorityError{}: true, x509.HostnameError{Certificate: &x509.Certificate{}}: false} {
		p.Transport = failingTransport{&tls.CertificateVerificationError{Err: cause}}
		if _, err := p.Identify(t.Context(), "https://b"); err == nil || errors.Is(err, errors.ErrUnsupported) != unchecked {
			t.Errorf("%T: %v", cause, err)
		}
	}
}

func TestChangedPathIsRefused(t *testing.T) {
	t.Parallel()
	a, _ := newPeerPair(t)
	a.expect("POST /v1/streams/b/rows", "row\n", http.StatusOK, "")
	a.expect("DELETE /v1/streams/b", "", http.StatusBadRequest, "path-changed", pathHeader, "/v1/streams/a%2F%2E%2E%2Fb")
	a.expect("DELETE /v1/streams/b/cursors/c", "", http.StatusBadRequest, "path-changed", pathHeader, "/v1/streams/b%2Fcursors%2Fc")
	a.expect("POST /v1/streams/a%2fb.c/rows", "row\n", http.StatusOK, "", pathHeader, "/v1/streams/a%2Fb%2Ec/rows")
	a.expect("POST /v1/streams/a/b/rows", "row\n", http.StatusNotFound, "%2F")
	a.expect("GET /v1/streams/b/rows", "", http.StatusOK, "row")
}

func TestReaderRefersClosedConsumersToAWriter(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("s", "row")
	_, err := s.writer.CreateConsumer(t.Context(), 0, "c", 0)
	s.must(err)
	s.reshard(2)
	reader := &peer{site: s, Server: httptest.NewServer(handlerOf(setup{Reader: s.reader, Catalog: s.cat, Epoch: 2, Shards: 2}))}
	defer reader.Close()
	reader.expect("POST /v1/shards/0/consumers/c/ack?epoch=1", `{"seq":1}`, http.StatusMisdirectedRequest, "not-owner", "Content-Type", jsonType)
	reader.expect("DELETE /v1/shards/0/consumers/c?epoch=1", "", http.StatusMisdirectedRequest, "not-owner")
	if row, err := s.cat.Chain(t.Context(), segment.Chain{Epoch: 1}); err != nil || len(row.Consumers) != 1 || row.Consumers[0].Cursor != 0 {
		t.Errorf("%+v, %v", row.Consumers, err)
	}
}
