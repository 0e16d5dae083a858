package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// appendForms are one idempotent append as a single-stream and as a multi-stream request.
var appendForms = map[string]func(name, path string) *http.Request{
	"key": func(_, path string) *http.Request {
		r := httptest.NewRequest(http.MethodPost, path+"/rows", strings.NewReader("x"))
		r.Header.Set(idempotencyHeader, "k")
		return r
	},
	"producer": func(_, path string) *http.Request {
		return httptest.NewRequest(http.MethodPost, path+"/rows?producer=p&sequence=1", strings.NewReader("x"))
	},
	"multi-stream": func(name, _ string) *http.Request {
		return httptest.NewRequest(http.MethodPost, "/v1/rows", strings.NewReader(fmt.Sprintf(`{"stream":%q,"rows":1,"producer":"p","sequence":1}`+"\nx\n", name)))
	},
}

func (p *peer) respond(r *http.Request) string {
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	if !json.Valid(w.Body.Bytes()) {
		p.site.t.Errorf("status %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

func TestRepeatIsMarked(t *testing.T) {
	t.Parallel()
	for form, request := range appendForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			other, owner := newPeerPair(t)
			name, path := nameOnShard("s", 1)
			for i, p := range []*peer{other, other, owner} {
				if got := p.respond(request(name, path)); !strings.Contains(got, `"last":1`) || strings.Contains(got, `"repeated":true`) != (i > 0) {
					t.Errorf("request %d: %s", i+1, got)
				}
			}
		})
	}
}

func TestNotAppliedOnlyIfNothingWasForwarded(t *testing.T) {
	t.Parallel()
	for form, request := range appendForms {
		for _, received := range []bool{false, true} {
			t.Run(fmt.Sprint(form, ", received ", received), func(t *testing.T) {
				t.Parallel()
				other, owner := newPeerPair(t)
				other.hold, other.served = 100*time.Millisecond, nil
				other.serve()
				if received { // the owner dies with the first request
					owner.routes.Store(new(http.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
						_ = owner.Listener.Close() // closed again by the cleanup
						panic(http.ErrAbortHandler)
					}))))
				} else {
					owner.Close()
				}
				if got := other.respond(request(nameOnShard("s", 1))); !strings.Contains(got, "lease-lost") || strings.Contains(got, `"not_applied":true`) == received {
					t.Error(got)
				}
			})
		}
	}
}
