package httpapi

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/segment"
)

func TestTimeLimitOfARequest(t *testing.T) {
	limittest.Limit{Usual: 120 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		slow := limittest.Case{Delays: latency.Delays{Catalog: time.Second}}
		b := broker.Parts{Catalog: slow.EmptyCatalog(t)}.New(broker.RoleWriter, broker.Options{})
		s, response := newServer(Deps{Broker: b}), httptest.NewRecorder()
		s.unary(func(w http.ResponseWriter, r *http.Request) {
			if err := wakeup.Sleep(r.Context(), c.Takes); err != nil {
				s.fail(w, r, err)
			}
		}).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/", nil))
		if response.Code == http.StatusOK {
			return true
		}
		if body := response.Body.String(); !strings.Contains(body, `"code":"timeout"`) || !strings.Contains(body, "database is slow") {
			t.Errorf("%d: %s", response.Code, body)
		}
		return false
	})
}

// ownerTaking is a transport whose every response takes that long.
type ownerTaking time.Duration

func (d ownerTaking) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := wakeup.Sleep(r.Context(), time.Duration(d)); err != nil {
		return nil, err
	}
	const body = `{"rows":1}`
	return &http.Response{StatusCode: http.StatusOK, ContentLength: int64(len(body)), Body: io.NopCloser(strings.NewReader(body))}, nil
}

// ownerResponded accepts only the error that makes a sender retry and a read use the bucket.
func ownerResponded(t *testing.T, err error) bool {
	t.Helper()
	if _, unreachable := errors.AsType[*broker.UnreachableError](err); err != nil && !unreachable {
		t.Errorf("got %v, want an unreachable owner", err)
	}
	return err == nil
}

func TestTimeLimitOfAForwardedOTLPBatch(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		remote := &Remote{Own: Identity{Transport: ownerTaking(c.Takes)}}
		batch := &broker.Append{Stream: "s", Rows: []segment.Row{{Payload: []byte("row")}}}
		_, err := remote.Append(t.Context(), "http://b", broker.Caller{Forwarding: broker.ForwardAsWriter}, batch)
		return ownerResponded(t, err)
	})
}

func TestTimeLimitOfAForwardedRead(t *testing.T) {
	limittest.Limit{Usual: 20 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		remote := &Remote{Transport: ownerTaking(c.Takes)}
		b := broker.Parts{Catalog: c.EmptyCatalog(t)}.New(broker.RoleWriter, broker.Options{Remote: remote})
		f := &forwarding{
			server: newServer(Deps{Broker: b, Remote: remote}), route: route{Route: Route{Method: http.MethodGet}},
			w: httptest.NewRecorder(), r: httptest.NewRequest(http.MethodGet, "/v1/streams/s/rows", nil),
		}
		return ownerResponded(t, f.relay(t.Context(), "http://b"))
	})
}
