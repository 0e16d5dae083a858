package s3wire

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/objstore"
)

type countedWrites struct {
	net.Conn
	count *atomic.Int64
}

func (c countedWrites) Write(p []byte) (int, error) {
	c.count.Add(1)
	return c.Conn.Write(p)
}

func TestSmallRequestTakesOneWrite(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer server.Close()
	transport, err := NewTransport(Options{Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	defer transport.Close()
	transport.silence.observe(objstore.OpPut, time.Minute) // a busy machine must not look like a silent store
	var writes atomic.Int64
	transport.http.DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		return countedWrites{conn, &writes}, err
	}
	req, err := http.NewRequestWithContext(objstore.WithRetryExpected(t.Context(), true), http.MethodPut, server.URL, bytes.NewReader(make([]byte, 4<<10)))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := transport.Do(objstore.OpPut, "key", req)
	if err != nil {
		t.Fatal(err)
	}
	if err := resp.Body.Close(); err != nil || writes.Load() != 1 {
		t.Errorf("%d writes: %v", writes.Load(), err)
	}
}
