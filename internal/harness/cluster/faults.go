//go:build unix

package cluster

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// shortLease is the lease of static writers under random faults. A freeze outlasts it.
const shortLease = 2 * time.Second

func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}

func (r *run) freeze(p *Process, d time.Duration) {
	r.must(p.Signal(syscall.SIGSTOP))
	r.sleep(d)
	r.must(p.Signal(syscall.SIGCONT))
}

func (r *run) freezePostgres(d time.Duration) {
	defer r.suspendPostgres()()
	r.sleep(d)
}

func (r *run) suspendPostgres() (resume func()) {
	pids := r.site.primary.PIDs()
	signal := func(s syscall.Signal) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, s) // a backend may have exited
		}
	}
	signal(syscall.SIGSTOP)
	return func() { signal(syscall.SIGCONT) }
}

// restart ends a process with SIGKILL or SIGTERM and starts it on the same disk. A static writer
// that is fenced or cannot reach the bucket may report unpublished rows.
func (r *run) restart(m *member, kill bool) {
	switch {
	case kill:
		r.must(m.kill())
	case r.auto:
		r.stop(m)
	default:
		r.stop(m, exitFenced, exitUnavailable)
	}
	r.start(m, "")
}

// losing records what a shard has published before it changes hands. Call the result once the
// former owner has stopped.
func (r *run) losing(s segment.Shard, from *member) (released func()) {
	row := r.chain(s)
	r.ledger.losing(s, loss{term: row.Term, next: pos(row.NextSeq), disk: from.disk()})
	return func() { r.ledger.released(s) }
}

// loseDisk kills a writer and starts it on an empty disk.
func (r *run) loseDisk(w *member, flags string) {
	r.must(w.kill())
	if !r.auto {
		for _, s := range r.shardsOf(w) {
			defer r.losing(s, w)()
		}
		if files, err := filepath.Glob(r.site.Dir(w.disk() + "/writer/*/*")); len(files) == 0 {
			r.complain("%s was empty before its loss (%v)", w.disk(), err)
		}
	}
	r.ledger.diskGone(w.disk())
	r.must(os.RemoveAll(r.site.Dir(w.disk())))
	w.disks++
	r.start(w, flags)
}

// stealShard moves a shard from w, which keeps running or is frozen beyond its lease, to v.
// Whatever w still acknowledges must end up in the log or in its quarantine.
func (r *run) stealShard(rng *rand.Rand, w, v *member, frozen bool) {
	if len(r.shardsOf(w)) == 1 {
		w, v = v, w
	}
	p, held := w.proc.Load(), r.shardsOf(w)
	if frozen {
		r.halt(p)
	}
	i, thaw := rng.IntN(len(held)), time.Now().Add(between(rng, shortLease, 2*shortLease))
	defer r.losing(held[i], w)()
	r.event("%s takes shard %d from %s", v.name, held[i], w.name)
	r.must(v.kill())
	v.shards = append(r.shardsOf(v), held[i])
	w.shards = slices.Delete(held, i, i+1)
	r.start(v, "--steal")
	if frozen {
		r.freeze(p, time.Until(thaw))
	}
	r.sleep(between(rng, 0, 2*time.Second))
	r.restart(w, rng.IntN(2) == 0)
}

// cut makes a server silent and then refuse connections, each for d and until a client notices.
func (r *run) cut(g *Gate, d time.Duration) {
	from := time.Now()
	silent, _ := g.Hits()
	g.Silence()
	r.sleep(d)
	r.until("a request meets silence", func() (bool, error) { n, _ := g.Hits(); return n > silent, nil })
	_, refused := g.Hits()
	g.Refuse()
	r.sleep(d)
	r.until("a request is refused", func() (bool, error) { _, n := g.Hits(); return n > refused, nil })
	g.Open()
	r.windows = append(r.windows, window{from, time.Now().Add(15 * time.Second)})
}

// loseCatalog calls lose under load, rebuilds the catalog and restarts every process on its old
// disk. Unless stopFirst is set, the old processes run during the rebuild.
func (r *run) loseCatalog(stopFirst bool, lose func()) {
	r.catalogMu.Lock()
	defer r.catalogMu.Unlock()
	r.catalogFaults.Add(1)
	lose()
	up := running(r.members())
	if stopFirst {
		r.must(r.killAll())
	}
	r.event("rebuild, processes stopped: %t", stopFirst)
	p := r.cli("rebuild --yes --json --force --assume-stopped=%t", stopFirst)
	r.must(r.killAll())
	if r.mirrored && lacksOnlyMirroredRows(p) {
		// Writers can mirror into a restored catalog before they notice that it is stale, which
		// leaves pieces without their predecessors. The ledger decides whether those rows may be lost.
		r.add("rebuilds without some mirrored rows", 1)
		r.ok(r.cli("accept-loss --mirror --yes"))
		p = r.cli("accept-loss --rebuild --yes")
	}
	r.ok(p)
	r.connect()
	clear(r.watch.was)
	for _, m := range up {
		r.start(m, "")
	}
	r.catalogFaults.Add(1)
}

// lacksOnlyMirroredRows reports whether a rebuild found no damage but unpublished rows that it could not replay.
func lacksOnlyMirroredRows(p *Process) bool {
	var report rebuild.Report
	return json.Unmarshal([]byte(p.out.String()), &report) == nil && report.Incomplete() && len(report.Damaged)+len(report.InDoubt) == 0 &&
		!slices.ContainsFunc(report.Missing, func(m rebuild.Missing) bool { return !m.Mirrored })
}
