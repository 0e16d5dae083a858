package direct

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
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

func TestReadLeavesAFrozenOwnerOnceItIsReplaced(t *testing.T) {
	for current, want := range map[string]error{"a": context.DeadlineExceeded, "b": errOwnerFrozen} {
		synctest.Test(t, func(t *testing.T) {
			o := &ownerFirst{
				router: &Router{Explain: func(err error) error { return err }},
				remote: client.Config{HTTP: &http.Client{Transport: frozenWriter{}}},
				owner:  &url.URL{Scheme: "http", Host: current}, checked: time.Now().Add(time.Hour),
			}
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			resp, err := o.send(httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/rows", http.NoBody), &url.URL{Scheme: "http", Host: "a"})
			if err == nil {
				err = resp.Body.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("the owner is %s: got %v, want %v", current, err, want)
			}
		})
	}
}
