package assign

import (
	"cmp"
	"slices"
)

// An Exclusive member is embedded in a program. It can neither forward a request nor receive one, so
// it is of use only with every shard of the epoch.

// chooseTakers leaves either one Exclusive member that can have all shards, or the other members.
func (g *planning) chooseTakers(vacant []*Shard) {
	var candidates []Member
	for _, m := range g.takers {
		if m.Exclusive && len(g.owned[m.ID])+len(vacant) == len(g.view.Shards) {
			candidates = append(candidates, m)
		}
	}
	if len(candidates) > 0 {
		g.takers = []Member{slices.MinFunc(candidates, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })}
		return
	}
	g.takers = slices.DeleteFunc(g.takers, func(m Member) bool { return m.Exclusive })
}

// heldElsewhere returns a shard that this member will not get by waiting for a failover or a handover.
func (g *planning) heldElsewhere() *Shard {
	for i := range g.view.Shards {
		s := &g.view.Shards[i]
		if !slices.Contains(g.owned[g.self.ID], s.Row.Shard) && g.keptByOwner(s) {
			return s
		}
	}
	return nil
}

func (g *planning) keptByOwner(s *Shard) bool {
	id := s.Member()
	q := g.peers[id]
	stopping := q.present && q.Draining && !g.suspect(id)
	if stopping {
		return false
	}
	if q.beating && g.responsive(id) {
		return true
	}
	return !s.Published() && !g.leaseExpired(s)
}
