package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
)

// olderServer has the stream routes of a server that ignores pathHeader, and counts what they serve.
func olderServer(t *testing.T, decodingProxy bool) (c *Client, served, probes *atomic.Int64) {
	served, probes = new(atomic.Int64), new(atomic.Int64)
	mux := http.NewServeMux()
	for _, route := range []string{"DELETE %", "POST %/trim", "GET %/rows", "DELETE %/cursors/{name}"} {
		mux.HandleFunc(strings.Replace(route, "%", "/v1/streams/{stream}", 1), func(w http.ResponseWriter, _ *http.Request) {
			served.Add(1)
			_, _ = io.WriteString(w, "{}")
		})
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			probes.Add(1)
		}
		if decodingProxy {
			r.URL.Path, r.URL.RawPath = path.Clean(r.URL.Path), ""
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	c, err := New(Config{URL: server.URL, Patience: -1})
	if err != nil {
		t.Fatal(err)
	}
	return c, served, probes
}

func TestDecodingProxyReachesNoOtherResource(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a/cursors/c", "a/../b", "a/", "/a", "./a", "..", "."} {
		c, served, _ := olderServer(t, true)
		_, deleted := c.Delete(t.Context(), name)
		_, trimmed := c.Trim(t.Context(), name, "1")
		for _, err := range []error{deleted, trimmed, c.RemoveCursor(t.Context(), "s", name)} {
			if p, ok := errors.AsType[*Problem](err); !ok || p.Code != pathChanged || errors.Is(err, ErrUnknown) || served.Load() > 0 {
				t.Errorf("%q: %v; %d requests were served", name, err, served.Load())
			}
		}
	}
}

func TestPathIsTestedOnceAndOnlyForRiskyNames(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int64{"plain": 0, "app/web.log": 0, "rows/a": 0, "/var/log": 1, "a/cursors/c": 1, "..": 1} {
		c, served, probes := olderServer(t, false)
		for range 3 {
			if _, err := c.Delete(t.Context(), name); err != nil {
				t.Errorf("%q: %v", name, err)
			}
		}
		if served.Load() != 3 || probes.Load() != want {
			t.Errorf("%q: %d served, %d probes", name, served.Load(), probes.Load())
		}
	}
}
