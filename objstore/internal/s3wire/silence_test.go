package s3wire

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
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

// pace is how long a store takes for each 32 KiB of a request, for the header, and for each byte of a response.
type pace struct{ upload, header, download time.Duration }

func (p pace) respond(c net.Conn, req *http.Request) {
	for err := error(nil); err == nil; _, err = io.CopyN(io.Discard, req.Body, 32<<10) {
		time.Sleep(p.upload)
	}
	time.Sleep(p.header)
	_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n")
	for range 5 {
		time.Sleep(p.download)
		_, _ = io.WriteString(c, "x")
	}
}

func sendAndRead(ctx context.Context, transport *Transport, op objstore.Op, deadline time.Duration) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(cmp.Or(deadline, 24*time.Hour), func() { cancel(errSilent) })
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://127.0.0.1/key", bytes.NewReader(make([]byte, 256<<10)))
	if err != nil {
		return err
	}
	resp, err := transport.send(&Exchange{Op: op}, req)
	timer.Stop()
	if err != nil {
		return err
	}
	time.Sleep(2 * minSilence) // a slow reader is not a silent store
	_, err = io.Copy(io.Discard, resp.Body)
	return errors.Join(err, resp.Body.Close())
}

func TestAbandonedRequests(t *testing.T) {
	t.Parallel()
	const pooled = 4
	slow, steady := pace{header: 10 * time.Second}, pace{2 * time.Second, 0, 2 * time.Second}
	for name, c := range map[string]struct {
		old, fresh  pace // of pooled and new connections
		op          objstore.Op
		lastAttempt bool
		deadline    time.Duration // for the response header
		want        int           // of 30 requests
	}{
		"silent upload":    {old: pace{upload: time.Hour}, want: 1},
		"silent header":    {old: pace{header: time.Hour}, want: 1},
		"silent download":  {old: pace{download: time.Hour}, want: 1},
		"short deadline":   {old: pace{header: time.Hour}, deadline: 2500 * time.Millisecond, want: 1},
		"slow transfers":   {old: steady, fresh: steady},
		"slow store":       {old: slow, fresh: slow, want: 2},
		"server-side copy": {old: slow, fresh: slow, op: objstore.OpCopyPart},
		"last attempt":     {old: slow, fresh: slow, lastAttempt: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var serving, filling sync.WaitGroup
			defer serving.Wait()
			transport := &Transport{http: &http.Transport{MaxIdleConnsPerHost: pooled}}
			defer transport.Close()
			var dialed atomic.Int64
			transport.DialThrough(func(context.Context, string, string) (net.Conn, error) {
				client, server := net.Pipe()
				next, later := c.fresh, c.fresh
				if dialed.Add(1) <= pooled {
					next, later = pace{}, c.old
				}
				serving.Go(func() {
					for requests := bufio.NewReader(server); ; next = later {
						req, err := http.ReadRequest(requests)
						if err != nil {
							return
						}
						next.respond(server, req)
					}
				})
				return client, nil
			})
			ctx := objstore.WithRetryExpected(t.Context(), !c.lastAttempt)
			for range pooled {
				filling.Go(func() { _ = sendAndRead(ctx, transport, c.op, 0) })
			}
			filling.Wait()
			abandoned := 0
			for range 30 {
				if err := sendAndRead(ctx, transport, c.op, c.deadline); errors.Is(err, errSilent) {
					abandoned++
				} else if err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			if abandoned != c.want {
				t.Errorf("%s: %d requests were abandoned, want %d", name, abandoned, c.want)
			}
		})
	}
}
