package s3wire

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/objstore"
)

func TestTimeLimitOfASilentRequest(t *testing.T) {
	for earlierWait, limit := range map[time.Duration]time.Duration{0: 3 * time.Second, 2500 * time.Millisecond: 5 * time.Second} {
		limittest.Limit{Usual: limit}.Check(t, func(t *testing.T, c *limittest.Case) bool {
			var serving sync.WaitGroup
			defer serving.Wait()
			transport := &Transport{http: &http.Transport{}}
			defer transport.Close()
			transport.DialThrough(func(context.Context, string, string) (net.Conn, error) {
				client, server := net.Pipe()
				serving.Go(func() {
					requests := bufio.NewReader(server)
					for _, wait := range []time.Duration{earlierWait, c.Takes} {
						if req, err := http.ReadRequest(requests); err == nil {
							pace{header: wait}.respond(server, req)
						}
					}
				})
				return client, nil
			})
			ctx := objstore.WithRetryExpected(t.Context(), true)
			if err := sendAndRead(ctx, transport, objstore.OpPut, 0); err != nil {
				t.Fatal(err)
			}
			err := sendAndRead(ctx, transport, objstore.OpPut, 0)
			if err != nil && !errors.Is(err, errSilent) {
				t.Error(err)
			}
			return err == nil
		})
	}
}
