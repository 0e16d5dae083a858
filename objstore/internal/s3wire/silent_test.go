package s3wire

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/objstore"
)

func TestSilentConnectionsCostOneTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		transport, err := NewTransport(Options{Plain: true})
		if err != nil {
			t.Fatal(err)
		}
		defer transport.Close()
		var dialed, silentTo atomic.Int64
		transport.http.Proxy = nil
		transport.http.DialContext = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			n := dialed.Add(1)
			go func() {
				for requests := bufio.NewReader(server); ; {
					if _, err := http.ReadRequest(requests); err != nil {
						return
					}
					if n > silentTo.Load() {
						time.Sleep(time.Second)
						_, _ = io.WriteString(server, "HTTP/1.1 204 No Content\r\n\r\n")
					}
				}
			}()
			return client, nil
		}
		get := func() error {
			ctx, _ := NewExchange(t.Context(), objstore.OpGet)
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1/key", nil)
			if err != nil {
				return err
			}
			resp, err := transport.RoundTrip(req)
			if err != nil {
				return err
			}
			return resp.Body.Close()
		}
		var filling sync.WaitGroup
		for range 3 {
			filling.Go(func() { _ = get() })
		}
		filling.Wait()
		silentTo.Store(dialed.Load())
		if first, second := get(), get(); first == nil || second != nil {
			t.Errorf("first request: %v, second: %v; want only the first to fail", first, second)
		}
	})
}
