package s3wire

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func TestTLSHintOnlyBeforeTheFirstResponse(t *testing.T) {
	store := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/reset" {
			panic(http.ErrAbortHandler)
		}
	}))
	defer store.Close()
	transport, err := NewTransport(Options{Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	defer transport.Close()
	head := func(path string) error {
		ctx, ex := NewExchange(t.Context(), objstore.OpHead)
		req, err := http.NewRequestWithContext(ctx, http.MethodHead, store.URL+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return Verdict(ex, "k", err)
		}
		return resp.Body.Close()
	}
	for _, hinted := range []bool{true, false} {
		if err := head("/reset"); err == nil || strings.Contains(err.Error(), "tls=false") != hinted {
			t.Errorf("got %v, want the hint: %t", err, hinted)
		}
		if err := head("/ok"); err != nil {
			t.Fatal(err)
		}
	}
}
