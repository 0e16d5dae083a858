package httpapi

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/localtier"
)

func TestOnlyAutomaticWritersUnderAMinimumAnnounceFailover(t *testing.T) {
	for _, c := range []struct {
		address string
		minimum localtier.Ack
		want    string
	}{{"http://a", localtier.AckMirrored, "true"}, {"http://a", localtier.AckLocal, ""}, {"", localtier.AckMirrored, ""}} {
		s := serverOf(setup{AutoAddress: c.address})
		s.EffectiveAck = func(localtier.Ack) localtier.Ack { return c.minimum }
		w := httptest.NewRecorder()
		s.handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/healthz", http.NoBody))
		if got := w.Header().Get(failoverHeader); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// pausingOwner ends a read after ten seconds. It is frozen until then, or refuses new connections.
type pausingOwner struct{ frozen bool }

func (o pausingOwner) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/healthz" {
		if o.frozen {
			<-r.Context().Done()
		}
		return nil, syscall.ECONNREFUSED
	}
	body, w := io.Pipe()
	time.AfterFunc(10*time.Second, func() { _ = w.Close() })
	context.AfterFunc(r.Context(), func() { _ = w.CloseWithError(context.Canceled) })
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {ndjsonType}}, ContentLength: -1, Body: body}, nil
}

func TestForwardedReadEndsOnlyIfItsFormerOwnerIsFrozen(t *testing.T) {
	for _, frozen := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := httptest.NewRecorder()
			f := &forwarding{
				server: serverOf(setup{Catalog: memory.New(memory.Options{}), Remote: &Remote{Transport: pausingOwner{frozen}}, Epoch: 1, Shards: 1}),
				route:  route{Route: Route{Method: http.MethodGet}},
				w:      w, r: httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/streams/s/rows", http.NoBody),
			}
			whileOwner, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			if err := f.relay(whileOwner, "http://b"); err != nil || strings.Contains(w.Body.String(), `"status":503`) != frozen {
				t.Errorf("frozen %t: %q, %v", frozen, w.Body, err)
			}
		})
	}
}
