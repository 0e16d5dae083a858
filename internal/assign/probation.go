package assign

import (
	"slices"
	"time"
)

const (
	// freeFailures is how often a writer may fail before its return is delayed.
	freeFailures = 2
	// After the next failure it must be healthy for firstProbation, and that doubles with each further one.
	firstProbation   = 15 * time.Second
	longestProbation = 10 * time.Minute
	// forgiveAfter is the time without a failure after which the count starts again.
	forgiveAfter = 15 * time.Minute
)

// history holds the failures at one address, which outlives a writer's restarts. Its times are
// readings of the planner's clock.
type history struct {
	failures    int
	failedAt    time.Duration
	unhealthyAt time.Duration
}

// noteFailures compares a new view with what was observed before. A Quick member has failed if it was
// in trouble then, and has lost its shards since. Any member may have taken them.
func (p *Planner) noteFailures(v *View) {
	for id, q := range p.peers {
		if !q.present || !q.Quick || q.Address == "" || q.Draining {
			continue
		}
		troubled := q.late || !p.healthy(id)
		if troubled && q.hasShards && !v.hasPublishedShard(id) {
			p.histories[q.Address] = history{failures: p.histories[q.Address].failures + 1, failedAt: p.clock, unhealthyAt: p.clock}
		}
	}
}

func (p *Planner) healthy(id string) bool {
	q := p.peers[id]
	return q.present && !q.Unfit && !q.down && !p.suspect(id)
}

// noteHealth restarts the probation at each address that has no healthy member.
func (p *Planner) noteHealth() {
	healthy := map[string]bool{}
	for id, q := range p.peers {
		if p.healthy(id) {
			healthy[q.Address] = true
		}
	}
	for address, h := range p.histories {
		if p.clock-h.failedAt >= forgiveAfter {
			delete(p.histories, address)
		} else if !healthy[address] {
			h.unhealthyAt = p.clock
			p.histories[address] = h
		}
	}
}

// onProbation reports whether this planner has seen a member fail too often to be given shards yet.
func (p *Planner) onProbation(m Member) bool {
	h := p.histories[m.Address]
	if h.failures <= freeFailures {
		return false
	}
	doublings := min(h.failures-freeFailures-1, 8)
	return p.clock-h.unhealthyAt < min(firstProbation<<doublings, longestProbation)
}

// OnProbation reports whether a responsive member has put an address on probation.
func (v *View) OnProbation(address string) bool {
	return slices.ContainsFunc(v.Members, func(m Member) bool {
		return !m.Overdue() && slices.Contains(m.Probation, address)
	})
}

// keepsFailing reports whether a member gets only the shards that no other can take. A restarted
// member does not remember its failures, and learns of them from the others.
func (g *planning) keepsFailing(m Member) bool {
	return m.Lagging || g.onProbation(m) || g.view.OnProbation(m.Address)
}
