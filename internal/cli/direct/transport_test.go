package direct

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/client"
)

type frozenWriter struct{}

func (frozenWriter) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, context.Cause(r.Context())
}

func TestReadLeavesAFrozenWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := &Router{
			Explain: func(err error) error { return err },
			Caller: func() (client.Config, error) {
				return client.Config{HTTP: &http.Client{Transport: frozenWriter{}}}, nil
			},
		}
		began := time.Now()
		for range 2 { // the second request reuses the probe
			resp, err := toWriters{router: router}.RoundTrip(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://a/behind/v1/rows", http.NoBody))
			if err == nil {
				t.Fatal("it responded", resp.Body.Close())
			}
		}
		if waited := time.Since(began); waited != probeTime {
			t.Errorf("the requests took %v", waited)
		}
		if err := router.ExplainIncomplete(client.ErrIncomplete); !strings.Contains(err.Error(), "http://a/behind: ") {
			t.Errorf("the error does not name the writer: %v", err)
		}
	})
}
