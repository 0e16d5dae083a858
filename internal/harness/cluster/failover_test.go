//go:build unix

package cluster

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// replicated publishes and compacts constantly, so that a failover interrupts transactions.
func replicated(synchronous bool) scenario {
	return scenario{
		Servers: Servers{Postgres: true, Standby: true, Synchronous: synchronous, FileBucket: true},
		shards:  4, writerCount: 1, auditorCount: 1, readerCount: 1, sharedOnly: true, pace: 100 * time.Millisecond,
		writerFlags: "--shared-window 20ms --segment-age 1s", auditorFlags: "--settle-age 0s",
	}
}

// TestFailOver kills the primary under load and promotes its synchronous standby. No row is
// lost and no process restarts.
func TestFailOver(t *testing.T) {
	replicated(true).test(t, nil, func(r *run) {
		r.produce()
		r.awaitCount("rows acknowledged", 1000)
		r.must(r.site.primary.Kill())
		r.must(r.site.standby.PromoteNow(r.ctx))
		r.awaitCount("rows acknowledged", r.count("rows acknowledged")+1000)
		r.paused("failover")
		r.stopLoad()
		r.clients.Wait()
		r.until("the running auditor compacts every slot", func() (bool, error) {
			st, err := r.catalog.Status(r.ctx)
			return len(st.Refs) > 0 && st.Refs["slot"] == 0 && st.Markers[catalog.DutySettle].Standing == 0, err
		})
		r.finish()
	})
}

// TestLostCommits promotes a standby that missed commits. Every process must notice, nothing
// may be deleted, even if it was due, and a rebuild must recover every acknowledged row.
func TestLostCommits(t *testing.T) {
	const grace = 4 * time.Second
	s := replicated(false)
	s.auditorFlags += " --auditor-read-grace " + grace.String()
	s.test(t, nil, func(r *run) {
		r.produce()
		r.awaitCount("rows acknowledged", 1000)
		packs := map[string]string{}
		r.until("packs are being deleted", func() (bool, error) {
			now := r.objects("pack/")
			maps.Copy(packs, now)
			return len(now) < len(packs) && len(r.objects(segment.RWPrefix)) > 0, nil
		})
		r.loseCatalog(true, func() {
			known := map[string]demand{}
			for _, name := range r.ledger.names() {
				known[name] = r.ledger.demands(name, 0)
			}
			r.site.standby.CaughtUp(t)
			r.promoteStaleStandby()
			r.awaitStaleReports()
			r.sleep(grace / 2) // deletes in flight end
			before := r.objects("")
			r.sleep(3 * grace)
			after := r.objects("")
			for key := range before {
				if _, ok := after[key]; !ok {
					r.complain("%s was deleted under a stale catalog", key)
				}
			}
			for name, d := range known { // a read is complete, or refused with the reason
				if p := r.cli("cat %s --ndjson", name); p.Code() == exitOK || !strings.Contains(p.Said(), "rolled back") {
					r.ok(p)
					rows, err := decode(p.out.String())
					r.must(err)
					d.met("a stale read", r.sightings("a stale read", rows)[name], 0)
				}
			}
		})
		r.finish()
	})
}

// promoteStaleStandby loses commits that the heads in the bucket refer to.
func (r *run) promoteStaleStandby() {
	r.must(r.site.standby.Stop())
	heads := r.objects(segment.RWPrefix)
	r.awaitAppends()
	r.until("a head changes", func() (bool, error) { return !maps.Equal(heads, r.objects(segment.RWPrefix)), nil })
	r.must(r.site.primary.Kill())
	r.must(r.site.standby.Restart(r.ctx))
	r.must(r.site.standby.PromoteNow(r.ctx))
	if retry(r, "read the status", r.catalog.Status).Markers[catalog.DutyReapCheck].Standing == 0 {
		r.complain("no delete is pending, so the test proves nothing")
	}
}

func (r *run) awaitStaleReports() {
	for _, m := range []*member{r.auditors[0], r.writers[0]} {
		r.until(m.name+" reports a stale catalog", func() (bool, error) {
			log, err := os.ReadFile(m.proc.Load().Log)
			return strings.Contains(string(log), "rolled back"), err
		})
	}
	r.until("the auditor raises the alarm that deletes are suspended", func() (bool, error) {
		rows, err := r.catalog.AuditRows(r.ctx, 0, catalog.MaxPage)
		return slices.ContainsFunc(rows, func(a catalog.AuditRow) bool { return a.Kind == "rolled-back" && a.Subject == "auditor" }), err
	})
	for _, command := range []string{"fsck", "status"} {
		if p := r.cli("%s", command); !strings.Contains(p.out.String()+p.Said(), "rolled back") || command == "fsck" && p.Code() == exitOK {
			r.complain("the stale catalog is not reported: %v\n%s", p.failure(), p.out)
		}
	}
}
