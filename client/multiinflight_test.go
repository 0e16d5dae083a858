package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/segment"
)

// The server never responds, so every append that it has received is in flight.
func TestMultiAppenderLimitsEachShardsAppendsInFlight(t *testing.T) {
	t.Parallel()
	const shards = multiPosts
	for name, busyShards := range map[string]int{"one busy shard": 1, "even load": shards} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				var inFlight atomic.Int64
				n := &hosts{}
				n.set("a", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					body, err := io.ReadAll(r.Body)
					if err != nil {
						t.Error(err)
					}
					inFlight.Add(int64(bytes.Count(body, []byte(`"stream":`))))
					<-ctx.Done()
					panic(http.ErrAbortHandler)
				}))
				m := n.client(t, Config{Encoding: Identity}).NewMultiAppender(AppendOptions{})
				m.client.shards.learn(1, shards)
				// In order of name, the streams take turns on the busy shards.
				rows := map[string][]segment.Row{}
				for i := 100_000; len(rows) < (multiPosts+1)*multiStreams; i++ {
					if stream := strconv.Itoa(i); int(segment.ShardOf(stream, shards)) == len(rows)%busyShards {
						rows[stream] = rowsOf("x")
					}
				}
				go func() {
					defer cancel()
					synctest.Wait()
					if got, want := inFlight.Load(), int64(busyShards*multiStreams); got != want {
						t.Errorf("%d appends are in flight, want %d", got, want)
					}
				}()
				if _, err := m.Append(ctx, rows); !errors.Is(err, context.Canceled) {
					t.Errorf("got %v, want the cancellation", err)
				}
			})
		})
	}
}
