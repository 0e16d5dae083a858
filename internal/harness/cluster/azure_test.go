//go:build unix

package cluster

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
)

// TestAzureFailovers moves shards between automatic writers whose bucket is on Azurite.
func TestAzureFailovers(t *testing.T) {
	effort.OtherStores(t)
	least := map[string]int{"rows compared at the end": 1, "takeovers": 1}
	scenario{
		Servers: Servers{Postgres: true, Azure: true}, auto: true, sharedOnly: true,
		shards: 2, writerCount: 2, auditorCount: 1, readerCount: 1, pace: time.Second,
	}.test(t, least, func(r *run) {
		r.produce()
		r.awaitAppends()
		r.watch.poll()
		for _, w := range r.writers {
			r.event("kill %s", w.name)
			r.must(w.kill())
			r.awaitAppends()
			r.watch.poll()
			r.start(w, "")
		}
		r.event("cut off Azurite")
		r.cut(r.site.bucketGate, time.Second)
		r.awaitProgress()
		r.finish()
	})
}
