//go:build unix

package cluster

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

// BenchmarkShardMoves reports the slowest append, retries included, while automatic writers
// on default settings join, stop and are killed.
func BenchmarkShardMoves(b *testing.B) {
	pgserver.Require(b)
	for _, name := range []string{"local/4", "shared/4", "local/64", "shared/64"} {
		ack, shards, _ := strings.Cut(name, "/")
		b.Run(name, func(b *testing.B) {
			must := func(err error) {
				if b.Helper(); err != nil {
					b.Fatal(err)
				}
			}
			must(buildOnce())
			site, err := Open(b.Context(), b.TempDir(), Servers{Postgres: true, Binary: *binary})
			must(err)
			defer func() { must(site.Close()) }()
			_, err = site.Run(b.Context(), "topology", "set", "--shards", shards)
			must(err)
			site.proxy.SetProfile(faultproxy.S3Profile())
			start := func(name string) *Process {
				p, err := site.Start(b.Context(), name, "writer", "--dir", name, "--http", "127.0.0.1:0")
				must(err)
				return p
			}
			front := start("w0")
			var second, third *Process
			slowestAppend(b, "steady", front, ack, func() {})
			slowestAppend(b, "join", front, ack, func() { second, third = start("w1"), start("w2") })
			slowestAppend(b, "sigterm", front, ack, func() { must(second.Stop()) })
			if ack == "shared" {
				slowestAppend(b, "sigkill", front, ack, func() { must(third.Kill()) })
			} else {
				must(third.Stop())
			}
			must(front.Stop())
		})
	}
}

// slowestAppend appends to 12 streams through one writer, from before an event until 10 s after it.
func slowestAppend(b *testing.B, name string, front *Process, ack string, event func()) {
	c := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 12}}
	defer c.CloseIdleConnections()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var producers sync.WaitGroup
	var mu sync.Mutex
	var slowest time.Duration
	retries := 0
	for stream := range 12 {
		producers.Go(func() {
			for n := 1; ctx.Err() == nil; n++ {
				url := fmt.Sprintf("%s/v1/streams/s%d/rows?ack=%s&producer=%s%[2]d&sequence=%[5]d", front.URL(), stream, ack, name, n)
				began, failed := time.Now(), 0
				for ; postRow(c, url) != nil && time.Since(began) < time.Minute; failed++ {
					time.Sleep(50 * time.Millisecond)
				}
				mu.Lock()
				slowest, retries = max(slowest, time.Since(began)), retries+failed
				mu.Unlock()
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	event()
	time.Sleep(10 * time.Second)
	stop()
	producers.Wait()
	b.ReportMetric(slowest.Seconds(), name+"-s")
	b.ReportMetric(float64(retries), name+"-retries")
}
