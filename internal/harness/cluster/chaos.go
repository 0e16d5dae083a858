//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
)

// fault is one kind of failure. Each round of a run injects it weight times.
type fault struct {
	name   string
	weight int
	inject func()
}

// chaos injects random faults.
type chaos struct {
	*run
	rng         *rand.Rand
	overlapping sync.WaitGroup // faults that continue during the next ones
	bucketBusy  sync.Mutex
}

// inject runs for at least d and until each kind of fault has occurred, or until a finding.
// With automatic writers it waits for appends to resume after each fault, and records the pause.
func (c *chaos) inject(d time.Duration, faults []fault) {
	defer c.overlapping.Wait()
	end, round := time.Now().Add(d), slices.Clone(faults)
	for first := true; ; first = false {
		c.rng.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		for _, f := range round {
			for _, m := range c.members() {
				if p := m.proc.Load(); p != nil && p.Ended() && m.proc.Load() == p {
					c.must(p.failure())
				}
			}
			if c.failure() != nil || !first && time.Now().After(end) {
				return
			}
			c.event("%s", f.name)
			f.inject()
			c.add("fault: "+f.name, 1)
			c.sleep(between(c.rng, 200*time.Millisecond, 1500*time.Millisecond))
			if c.auto {
				c.awaitAppends()
				c.paused(f.name)
			}
		}
		round = nil
		for _, f := range faults {
			round = append(round, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
}

func (c *chaos) pick(members []*member) *member {
	m := members[c.rng.IntN(len(members))]
	c.event("  %s", m.name)
	return m
}

func (c *chaos) writer() *member { return c.pick(running(c.writers)) }

// overlap injects a fault in the background, once its victim is free.
func (c *chaos) overlap(victim *sync.Mutex, inject func()) {
	victim.Lock()
	c.overlapping.Go(func() {
		defer victim.Unlock()
		inject()
	})
}

func (c *chaos) commonFaults() []fault {
	faults := []fault{
		{"kill and restart", 5, func() { c.restart(c.writer(), true) }},
		{"stop and restart", 2, func() { c.restart(c.writer(), false) }},
		{"kill an auditor", 3, func() {
			a := c.pick(c.auditors)
			c.overlap(&a.busy, func() { c.restart(a, true) })
		}},
		{"freeze an auditor", 3, func() {
			a, d := c.pick(c.auditors), between(c.rng, readGrace, 9*time.Second)
			c.overlap(&a.busy, func() { c.freeze(a.proc.Load(), d) })
		}},
		{"kill MinIO", 2, func() {
			d := between(c.rng, 200*time.Millisecond, 4*time.Second)
			c.overlap(&c.bucketBusy, func() {
				c.must(c.site.Minio.Kill())
				c.sleep(d)
				c.must(c.site.Minio.Restart(c.ctx))
			})
			if c.auto {
				c.overlapping.Wait() // keep the outage out of the next fault's pause
				// The next fault may stop a writer and require exit code 0. That is only right once the
				// outage is over for that writer: a starting MinIO sends Retry-After: 60, which outlasts
				// the 40 s shutdown timeout, and a writer that cannot publish must exit with code 5
				// (TestStopWithTheBucketAway). Resumed appends do not show this, because mirrored ones
				// need no bucket. The load continues, so the stop still has rows to publish.
				for _, w := range running(c.writers) {
					c.flush(w)
				}
			}
		}},
	}
	if c.Postgres {
		faults = append(faults, fault{"cut off PostgreSQL", 2, func() { c.cut(c.site.catalogGate, between(c.rng, 0, 2*time.Second)) }})
	}
	return faults
}

func (c *chaos) staticFaults() []fault {
	steal := func(frozen bool) {
		i := c.rng.IntN(2)
		c.stealShard(c.rng, c.writers[i], c.writers[1-i], frozen)
	}
	return []fault{
		{"freeze", 3, func() { c.freeze(c.writer().proc.Load(), between(c.rng, shortLease, 2*shortLease)) }},
		{"lose a disk", 3, func() { c.loseDisk(c.writer(), "--steal") }},
		{"steal a shard", 3, func() { steal(false) }},
		{"steal a frozen shard", 3, func() { steal(true) }},
	}
}

// autoFaults keep between two and all of the writers running.
func (c *chaos) autoFaults() []fault {
	shards := int(c.shards)
	return []fault{
		{"freeze", 3, func() { c.freeze(c.writer().proc.Load(), between(c.rng, time.Second, 20*time.Second)) }},
		{"lose a disk", 1, func() { c.loseDisk(c.writer(), "") }},
		{"kill", 3, func() {
			w := c.writer()
			c.must(w.kill())
			c.awaitAppends()
			c.start(w, "")
		}},
		{"scale", 6, func() {
			want := 2 + c.rng.IntN(len(c.writers)-2)
			if want >= len(running(c.writers)) {
				want++
			}
			for _, i := range c.rng.Perm(len(c.writers)) {
				if w, n := c.writers[i], len(running(c.writers)); n < want && w.proc.Load() == nil {
					c.start(w, "")
				} else if n > want && w.proc.Load() != nil {
					c.stop(w)
				}
			}
			c.until("the shards are spread evenly", c.balanced)
		}},
		{"reshard", 3, func() {
			shards = 1 + (shards+c.rng.IntN(7))%8 // any other count up to 8
			c.ok(c.cli("topology set --shards %d", shards))
		}},
	}
}

// balanced reports whether running writers own all shards, with a difference of at most one.
func (c *chaos) balanced() (bool, error) {
	rows, err := c.catalog.Chains(c.ctx)
	up := running(c.writers)
	owned := make([]int, len(up))
	for _, row := range slices.DeleteFunc(rows, func(row catalog.ChainRow) bool { return row.Closed }) {
		i := slices.IndexFunc(up, func(w *member) bool { return w.url() == row.Address })
		if i < 0 {
			return false, fmt.Errorf("chain %s belongs to %q", row.Chain, row.Address)
		}
		owned[i]++
	}
	return err == nil && slices.Max(owned)-slices.Min(owned) <= 1, errors.Join(err, fmt.Errorf("shards per writer: %v", owned))
}

// rebuildFaults drop PostgreSQL's database or restore an old backup, which may predate earlier
// rebuilds. The processes run on the result for a while.
func (c *chaos) rebuildFaults() []fault {
	pg := c.site.primary
	backUp := func() { c.must(pg.Backup(c.ctx, database)) }
	backUp()
	replace := func(with func(context.Context, string) error) {
		c.replaceCatalog(c.add("rebuilds", 1)%2 == 0, with)
	}
	return []fault{
		{"back up the catalog", 3, backUp},
		{"drop the catalog", 2, func() { replace(pg.Recreate) }},
		{"restore the catalog", 3, func() { replace(pg.Restore) }},
	}
}

func (c *chaos) replaceCatalog(stopFirst bool, with func(context.Context, string) error) {
	c.overlapping.Wait()
	rebuilt := c.topic.losingCatalog()
	c.loseCatalog(stopFirst, func() {
		c.site.catalogGate.Refuse()
		c.must(with(c.ctx, database))
		c.site.catalogGate.Open()
		c.sleep(between(c.rng, 0, 4*time.Second))
	})
	rebuilt()
}
