//go:build unix

package cluster

import (
	"slices"
	"time"

	"github.com/google/uuid"
)

const (
	// failoverLag is how long after an event a failover is still attributed to it.
	failoverLag = 15 * time.Second

	allFailovers         = "failovers"
	unexplainedFailovers = "failovers that no event explains"
)

// takeover is the start of a writer's term in a shard.
type takeover struct {
	chain string
	from  string // the former owner's address, if this was a failover
	to    *host
	at    time.Time
}

// takeoverStart returns the time in the new owner's ID. A takeover is logged when it ends, which on
// a slow bucket is long after the decision.
func takeoverStart(owner string, logged time.Time) time.Time {
	id, err := uuid.Parse(owner)
	if err != nil || id.Version() != 7 {
		return logged
	}
	return time.Unix(id.Time().UnixTime())
}

// judgeFailover requires that the former owner was dead, or that an event impaired it, either just
// before the failover or before an outage that postponed it.
func (s *strandlinePlatform) judgeFailover(f takeover, inRound []takeover) {
	s.add(allFailovers, 1)
	round := window{s.round.period.from, f.at}
	recently := window{f.at.Add(-failoverLag - s.outages.cover(round)), f.at}
	from := f.from
	for _, h := range s.hosts {
		if h.advertised() != f.from {
			continue
		}
		if h.impaired.cover(recently) > 0 || h.diedWithShard(f.chain, round, inRound) {
			return
		}
		from = h.name
	}
	s.add(unexplainedFailovers, 1)
	s.fault("false failover", "%s took a shard from %s at %s", f.to.name, from, clockTime(f.at))
}

// diedWithShard reports whether h was killed within w, and did not take the shard again before w ended.
// With a slow database, the others wait much longer than failoverLag for such an owner.
func (h *host) diedWithShard(chain string, w window, takeovers []takeover) bool {
	for _, t := range takeovers {
		isOwn := t.to == h && t.chain == chain
		if isOwn && t.at.After(w.from) && t.at.Before(w.to) {
			w.from = t.at
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.kills, func(at time.Time) bool { return at.After(w.from) && at.Before(w.to) })
}
