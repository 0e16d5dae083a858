//go:build unix

package cluster

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier/wal"
)

// soakRecommended runs the default deployment. No writer fails together with the primary.
func soakRecommended(t *testing.T) { soakMaintenance(t, false) }

// soakLossless declares failovers lossless, so a writer may also fail together with the primary.
func soakLossless(t *testing.T) { soakMaintenance(t, true) }

// soakMaintenance injects events in which the database keeps every commit that it acknowledged.
// No offset may skip, and no producer may be fenced.
func soakMaintenance(t *testing.T, lossless bool) {
	s := kafkaScenario()
	s.Managed, s.mirrored, s.minimum, s.lossless = true, true, true, lossless
	least := map[string]int{"records consumed": 1, "rows compared at the end": 1, "takeovers": 1, transactionsCommitted: 1, transactionsAborted: 1}
	s.test(t, least, func(r *run) {
		r.startTransactors()
		r.produceAndConsume()
		c := &chaos{run: r, rng: rand.New(rand.NewPCG(r.seed, 0))}
		faults := c.maintenanceFaults()
		if *duration > time.Minute { // in a short run, the other modes cover these
			faults = slices.Concat(faults, c.commonFaults(), c.autoFaults())
		}
		c.inject(*duration, faults)
		r.awaitCount(transactionsAborted, 1)
		r.drain()
		r.topic.judge()
		r.transactors.judge()
		r.judgeLogs()
	})
}

func (c *chaos) maintenanceFaults() []fault {
	loseDisk := fault{"lose mirrored rows", 3, func() { c.loseMirroredRows(func() {}) }}
	if c.lossless {
		loseDisk = fault{"lose a disk, promote", 3, func() { c.loseMirroredRows(c.promote) }}
	}
	return []fault{
		{"kill PostgreSQL", 3, c.killPostgres},
		loseDisk,
		{"isolate the primary", 3, c.isolatePrimary},
		{"kill all but the bucket", 3, func() { c.withoutWriters(func(w *member) { c.must(w.kill()) }, c.killPostgres) }},
		{"stop all, promote", 3, func() { c.withoutWriters(func(w *member) { c.stop(w) }, c.switchOver) }},
	}
}

// isolatePrimary lets commits wait for a stopped standby, makes them visible by restarting the
// primary, and then promotes the standby, which lacks them. The watch keeps reading, and must never see them.
func (c *chaos) isolatePrimary() {
	c.overlapping.Wait()
	c.must(c.site.standby.Stop())
	c.sleep(2 * time.Second)
	c.killPostgres()
	c.sleep(between(c.rng, 2*time.Second, 5*time.Second))
	c.must(errors.Join(c.site.primary.Kill(), c.site.standby.Restart(c.ctx)))
	c.switchOver()
	if !c.lossless { // otherwise the next fault would count as part of this failover
		c.awaitAppends()
		c.transactors.awaitCommits(1)
		c.sleep(wal.DefaultSegmentAge + 2*time.Second)
	}
}

// withoutWriters ends every writer, and starts them again after the event.
func (c *chaos) withoutWriters(end func(*member), event func()) {
	c.overlapping.Wait()
	writers := running(c.writers)
	for _, w := range writers {
		end(w)
	}
	event()
	for _, w := range writers {
		c.start(w, "")
	}
}

func TestCommitLedger(t *testing.T) {
	var l commitLedger
	for p := range transactorPartitions {
		if n := l.whole(2); n != 0 {
			t.Errorf("a commit in %d partitions counts as whole", p)
		}
		if err := l.enter(p, 0, "2 1"); err != nil {
			t.Fatal(err)
		}
	}
	if n := l.whole(2); n != 1 {
		t.Errorf("%d whole commits, want 1", n)
	}
	for _, wrong := range []string{"2 1", "2 3", abortedValue} {
		if l.enter(0, 1, wrong) == nil {
			t.Errorf("%q was accepted after the first commit", wrong)
		}
	}
	if l.enter(0, topic.LossGap+1, "2 2") == nil {
		t.Error("a gap was accepted")
	}
}
