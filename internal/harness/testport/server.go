package testport

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

// Address returns a reserved address, at which nobody listens.
func Address(t testing.TB) string {
	t.Helper()
	address, err := child.ReserveAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address.String()
}

// Listen listens at a reserved address. The caller closes the listener.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", Address(t))
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

// NewUnstartedServer is httptest.NewUnstartedServer at a reserved address.
func NewUnstartedServer(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	return &httptest.Server{Listener: Listen(t), Config: &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}}
}

// NewServer is httptest.NewServer at a reserved address.
func NewServer(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := NewUnstartedServer(t, handler)
	server.Start()
	return server
}
