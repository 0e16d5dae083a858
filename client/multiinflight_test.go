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

// Each request holds its encoded body, so this limit also bounds memory.
func TestMultiAppenderLimitsItsRequestsAcrossOwners(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const shards, streamsPerShard = multiPosts + 2, 3
		d, release := newFakeDeployment(t, shards), make(chan struct{})
		var requests atomic.Int64
		m := d.client(Config{}).NewMultiAppender(AppendOptions{})
		m.client.shards.learn(1, shards)
		for shard := range segment.Shard(shards) {
			owner := "owner" + strconv.Itoa(int(shard))
			m.client.remember(shardPlace(shard, shards), "http://"+owner)
			d.set(owner, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				<-release
				d.serve(w, r)
			}))
		}
		rows := map[string][]segment.Row{}
		for i := 0; len(rows) < shards*streamsPerShard; i++ {
			if stream := strconv.Itoa(i); int(segment.ShardOf(stream, shards)) == len(rows)%shards {
				rows[stream] = rowsOf("x")
			}
		}
		go func() {
			defer close(release)
			synctest.Wait()
			if got := requests.Load(); got != multiPosts {
				t.Errorf("%d requests are in flight, want %d", got, multiPosts)
			}
		}()
		if _, err := m.Append(t.Context(), rows); err != nil {
			t.Fatal(err)
		}
		if got := requests.Load(); got != shards {
			t.Errorf("%d requests were sent, want one for each of %d owners", got, shards)
		}
		d.wantRows(len(rows))
	})
}
