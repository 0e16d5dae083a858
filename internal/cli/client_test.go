package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestAskedWithoutTLS: a server that is asked in the wrong way says so, and what to do.
func TestAskedWithoutTLS(t *testing.T) {
	over, plain := httptest.NewTLSServer(http.NotFoundHandler()), httptest.NewServer(http.NotFoundHandler())
	defer over.Close()
	defer plain.Close()
	cli(t, "x\n", "append", "s", "--server", over.URL).want(t, exitUnavailable, "--ca")
	r := cli(t, "x\n", "append", "s", "--server", "https"+strings.TrimPrefix(plain.URL, "http"))
	r.want(t, exitUnavailable, "an http:// URL")
	if strings.Contains(r.err, "outcome unknown") {
		t.Error(r.err)
	}
}
