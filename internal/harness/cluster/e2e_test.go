//go:build unix

package cluster

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

var (
	hold    = flag.Duration("hold", time.Second, "how long TestEndToEnd runs its load between two faults")
	streams = flag.Int("streams", 2, "streams per shard in TestEndToEnd, at least 2")
)

// TestEndToEnd injects one fault after another. Clients must not notice, and every process
// must resume by itself.
func TestEndToEnd(t *testing.T) {
	scenario{
		Servers: Servers{Postgres: true}, shards: 12, writerCount: 3, auditorCount: 2, readerCount: 2,
		strict: true, pace: 350 * time.Millisecond, fatStreams: 1, extraStreams: *streams - 2,
		writerFlags:  "--otlp-grpc 127.0.0.1:0 --otlp-ack shared --otlp-deduplicate --lease-time 3s --shared-window 100ms --segment-age 1s",
		auditorFlags: "--auditor-read-grace 3s --auditor-orphan-grace 10s --settle-age 1s --settle-lease 5s",
	}.test(t, nil, func(r *run) {
		victim, survivor := r.writers[1], r.writers[2] // writer i owns shard i
		r.consume("projector", r.pace)
		r.follow(r.nameOn(1, "small"), r.client(r.readers...), client.ReadOptions{})
		r.followUnpublished(r.nameOn(1, "small"), r.client(survivor))
		r.follow(r.nameOn(2, "small"), r.client(survivor), client.ReadOptions{Owner: true})
		r.produce()
		var services []string
		if effort.Exhaustive() { // CI does not build telemetrygen
			services = []string{r.nameOn(1, "otlp-grpc"), r.nameOn(0, "otlp-http")}
			r.sendOTLP(services[0], survivor.proc.Load().listening("grpc://"))
			r.sendOTLP(services[1], survivor.url())
		}
		const halfCut = 2500 * time.Millisecond // a whole cut outlasts the lease
		for _, f := range []fault{
			{name: "start", inject: func() {}},
			{name: "lose a disk", inject: func() { r.loseDisk(victim, "") }},
			{name: "kill an auditor", inject: func() {
				r.must(slices.MaxFunc(r.auditors, func(a, b *member) int { return r.compactions(a) - r.compactions(b) }).kill())
			}},
			{name: "cut off MinIO", inject: func() { r.cut(r.site.bucketGate, halfCut) }},
			{name: "cut off PostgreSQL", inject: func() { r.cut(r.site.catalogGate, halfCut) }},
		} {
			r.event("%s", f.name)
			f.inject()
			r.awaitProgress()
			r.paused(f.name)
			r.sleep(*hold)
		}
		for _, service := range services {
			r.awaitCount("records of "+service, 2*recordsPerSend)
		}
		r.awaitCount("rows acknowledged as local", 900)
		r.awaitCount("rows acknowledged as shared", 100)
		r.finish()
		for _, service := range services {
			r.judgeOTLP(service, r.readAll("cat "+service))
		}
	})
}

// awaitProgress waits until writers, consumers, readers and auditors have all done new work.
func (r *run) awaitProgress() {
	before := r.compactions(r.auditors...)
	r.awaitAppends()
	tips := map[string]pos{}
	for s := range segment.Shard(r.shards) {
		tips[r.nameOn(s, "small")] = r.ledger.tip(r.nameOn(s, "small"))
	}
	for stream, tip := range tips {
		if len(r.consumers) > 0 {
			r.resumes("a consumer pulls "+stream, func() (bool, error) { return r.consumers[r.ledger.streams[stream].shard].saw(stream, tip), nil })
		}
		r.resumes("a reader serves "+stream, func() (bool, error) {
			rows, err := r.readHTTP(r.readers[0].url(), stream, "?limit=1&from="+tip.String())
			return len(rows) == 1 && rows[0].seq == tip, err
		})
	}
	r.until("an auditor compacts", func() (bool, error) { return r.compactions(r.auditors...) > before, nil })
}

// compactions counts the completed compaction passes of running auditors.
func (r *run) compactions(auditors ...*member) (n int) {
	for _, a := range running(auditors) {
		var st struct {
			Auditor struct {
				Duties map[string]struct{ Completed int }
			}
		}
		r.must(r.client(a).Status(r.ctx, &st))
		n += st.Auditor.Duties["settle"].Completed
	}
	return n
}
