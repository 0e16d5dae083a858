package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
)

func TestLiveStreamsFromAServerWithoutTheFilter(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		const line = `{"stream":%q,"live_from":{"epoch":1,"seq":%d},"last":{"epoch":1,"seq":5}}` + "\n"
		var body []byte
		switch q := r.URL.Query(); {
		case q.Has("live"):
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusBadRequest)
			body = []byte(`{"status":400,"code":"invalid-request","detail":"no such parameter"}`)
		case q.Has("after"):
			body = fmt.Appendf(nil, line, "live", 5)
		default:
			for i := range pageOfStreams {
				body = fmt.Appendf(body, line, fmt.Sprintf("emptied%04d", i), 6)
			}
		}
		_, _ = w.Write(body)
	}))
	defer server.Close()
	c, err := New(Config{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for s, err := range c.ListStreams(t.Context(), ListOptions{Live: true}) {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, s.Name)
	}
	if !slices.Equal(names, []string{"live"}) || requests.Load() != 3 {
		t.Errorf("listed %v with %d requests, want one stream with 3", names, requests.Load())
	}
}
