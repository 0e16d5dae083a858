package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/service/broker"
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
