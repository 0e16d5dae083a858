package assign

import (
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
)

const (
	// lagFactor is how many times slower than another a member must be, besides being slow.
	lagFactor = 4
	// lagAfter is how long that must last. It exceeds the time that the members need to measure and
	// report the onset or the end of a delay that all of them have.
	lagAfter = 20 * time.Second
	// firstRecovery is how long a lagging member must keep up before it gets shards again. It doubles
	// with each relapse, because the shards themselves may be what slows the member down.
	firstRecovery = 15 * time.Second
)

// lag compares the planner's own member with the others. Its times are readings of the planner's clock.
type lag struct {
	keptUpAt, slowerAt time.Duration
	lagging            bool
	episodes           int
}

func (l *lag) note(slower bool, clock time.Duration) {
	if slower {
		l.slowerAt = clock
		if !l.lagging && clock-l.keptUpAt >= lagAfter {
			l.lagging = true
			l.episodes++
		}
		return
	}
	l.keptUpAt = clock
	if l.lagging && clock-l.slowerAt >= min(firstRecovery<<min(l.episodes-1, 8), longestProbation) {
		l.lagging = false
	}
	if clock-l.slowerAt >= forgiveAfter {
		l.episodes = 0
	}
}

// HasSlowMember reports whether the members should measure Member.BucketRead, to compare themselves.
func (v *View) HasSlowMember() bool {
	return slices.ContainsFunc(v.Members, func(m Member) bool {
		slow := m.Lagging || m.Latency.CatalogSlow() || m.Latency.BucketSlow()
		return slow && !m.Overdue()
	})
}

// muchSlowerThan compares the same request to the bucket, because an idle member uploads nothing.
func (m Member) muchSlowerThan(other Member) bool {
	byCatalog := m.Latency.CatalogSlow() && m.Latency.Catalog >= lagFactor*other.Latency.Catalog
	byBucket := m.BucketRead >= max(latency.SlowBucket, lagFactor*other.BucketRead)
	return byCatalog || byBucket
}

// outpacesSelf needs a recent measurement, which a member of release 0.5.0 never has.
func (g *planning) outpacesSelf(m Member) bool {
	measured := m.BucketRead > 0 && !m.Overdue()
	return measured && g.self.muchSlowerThan(m) && !m.muchSlowerThan(g.self)
}

// compareSpeed sets Slower and Lagging. One fast member among many slow ones does not get all shards.
func (g *planning) compareSpeed() {
	others, faster := 0, 0
	for _, m := range g.takers {
		if m.ID == g.self.ID {
			continue
		}
		others++
		if g.outpacesSelf(m) {
			faster++
		}
	}
	g.Slower = faster > 0 && 2*faster >= others
	g.lag.note(g.Slower, g.clock)
	g.Lagging = g.lag.lagging
}
