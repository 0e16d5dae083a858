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
	// quickLagAfter replaces it for a slow catalog while the others' heartbeats stay punctual, which
	// they would not with the same delay.
	quickLagAfter = 6 * time.Second
	// firstRecovery is how long a lagging member must keep up before it gets shards again. It doubles
	// with each relapse, because the shards themselves may be what slows the member down.
	firstRecovery = 15 * time.Second
)

// lag compares the planner's own member with the others. Its times are readings of the planner's clock.
type lag struct {
	keptUpAt, slowerAt time.Duration
	notAloneAt         time.Duration // see comparison.alone
	quickFrom          time.Duration // quickLagAfter does not apply while a shared delay may be ending
	lagging            bool
	episodes           int
}

// comparison is how the member fares against at least half of the others in one view.
type comparison struct {
	slower      bool
	onlyUploads bool // nothing else makes it slower
	uploadAge   time.Duration
	alone       bool // its catalog is slow, and theirs is evidently not
	othersSlow  bool // their catalog is slow
}

// lasted reports whether the member has been slower for long enough.
func (l *lag) lasted(c comparison, clock time.Duration) bool {
	slowerFor := clock - l.keptUpAt
	if c.onlyUploads && c.uploadAge >= slowerFor {
		return false // the bucket may have recovered for all since its last upload
	}
	slowAlone := clock >= l.quickFrom && clock-l.notAloneAt >= quickLagAfter
	return slowerFor >= lagAfter || slowAlone
}

func (l *lag) note(c comparison, clock time.Duration) {
	if c.othersSlow {
		l.quickFrom = clock + lagAfter
	}
	if !c.alone {
		l.notAloneAt = clock
	}
	if c.slower {
		l.slowerAt = clock
		if !l.lagging && l.lasted(c, clock) {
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

func (m Member) catalogSlowerThan(other Member) bool {
	return m.Latency.CatalogSlow() && m.Latency.Catalog >= lagFactor*other.Latency.Catalog
}

func (m Member) readsSlowerThan(other Member) bool {
	return m.BucketRead >= max(latency.SlowBucket, lagFactor*other.BucketRead)
}

// uploadsSlowerThan needs an upload by each. Latency.Bucket keeps a large one from counting as slow.
func (m Member) uploadsSlowerThan(other Member) bool {
	theirs := max(other.Upload, other.Latency.Bucket)
	return other.Upload > 0 && min(m.Upload, m.Latency.Bucket) >= max(latency.SlowBucket, lagFactor*theirs)
}

func (m Member) muchSlowerThan(other Member) bool {
	return m.catalogSlowerThan(other) || m.readsSlowerThan(other) || m.uploadsSlowerThan(other)
}

// punctual reports whether the member's catalog calls were fast a moment ago.
func (m Member) punctual() bool { return m.Slack == 0 && m.Age <= 2*m.Interval() }

// outpacesSelf needs a recent measurement, which a member of release 0.5.0 never has.
func (g *planning) outpacesSelf(m Member) bool {
	measured := m.BucketRead > 0 && !m.Overdue()
	return measured && g.self.muchSlowerThan(m) && !m.muchSlowerThan(g.self)
}

// halfOfOthers reports whether at least half of the other writers that accept shards, and at least one, meet a condition.
// So one fast member among many slow ones does not get all shards.
func (g *planning) halfOfOthers(meets func(Member) bool) bool {
	others, met := 0, 0
	for _, m := range g.takers {
		if m.ID == g.self.ID {
			continue
		}
		others++
		if meets(m) {
			met++
		}
	}
	return met > 0 && 2*met >= others
}

// compareSpeed sets Slower and Lagging.
func (g *planning) compareSpeed() {
	g.Slower = g.halfOfOthers(g.outpacesSelf)
	g.lag.note(comparison{
		slower:      g.Slower,
		onlyUploads: !g.halfOfOthers(func(m Member) bool { return g.self.catalogSlowerThan(m) || g.self.readsSlowerThan(m) }),
		uploadAge:   g.self.UploadAge,
		othersSlow:  g.halfOfOthers(func(m Member) bool { return m.Latency.CatalogSlow() }),
		alone:       g.catalogDelayed && g.halfOfOthers(func(m Member) bool { return m.punctual() && g.self.catalogSlowerThan(m) }),
	}, g.clock)
	g.Lagging = g.lag.lagging
}
