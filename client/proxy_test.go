package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPathIsRepeatedIfAProxyCanChangeIt(t *testing.T) {
	t.Parallel()
	sent := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent <- r.Header.Get(pathHeader)
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	c, err := New(Config{URL: server.URL, Patience: -1})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"plain.log":   "",
		"a/cursors/c": "/v1/streams/a%2Fcursors%2Fc",
		"..":          "/v1/streams/%2E%2E",
		`a\b`:         "/v1/streams/a%5Cb",
		"a%2Fb":       "/v1/streams/a%252Fb",
	} {
		if _, err := c.Delete(t.Context(), name); err != nil {
			t.Fatalf("%q: %v", name, err)
		}
		if got := <-sent; got != want {
			t.Errorf("%q: sent %q, want %q", name, got, want)
		}
	}
}
