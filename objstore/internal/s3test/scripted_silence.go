//go:build unix

package s3test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/objstore"
)

// silentConnections checks that a Store repeats a request that gets no response, long before its timeout.
// A conditional write that was applied must be recognised, and not sent again.
func silentConnections(t *testing.T, open Opener) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
	defer cancel()
	var running sync.WaitGroup
	defer running.Wait()
	for _, secure := range []bool{false, true} {
		var puts, gets atomic.Int64
		s := startScript(t, open, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"e1"`)
			w.Header().Set("Content-Length", "5")
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("X-Amz-Meta-"+objstore.MetaNonce, "ours")
			switch {
			case r.Method == http.MethodPut:
				puts.Add(1)
				silent(w, r)
			case r.Method == http.MethodGet && gets.Add(1) == 1:
				silent(w, r)
			default:
				_, _ = io.WriteString(w, "hello")
			}
		}, secure)
		store, err := objstore.New(s.driver, objstore.Config{Nonce: func() string { return "ours" }})
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			_, err := store.PutOnce(ctx, key, []byte("hello"), nil)
			if err = errors.Join(err, ctx.Err()); err != nil || puts.Load() != 1 {
				t.Errorf("TLS %t: %d writes: %v", secure, puts.Load(), err)
			}
		})
		running.Go(func() {
			_, _, err := store.ReadAll(ctx, key, 5)
			check(t, err, nil)
		})
	}
}
