package assign

import (
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// takeAnywayAfter is how long a vacant shard is left to a less loaded member, which may have
// joined too recently to know that the shard is vacant.
const takeAnywayAfter = 1500 * time.Millisecond

// Plan is what one member should do now.
type Plan struct {
	// Take lists the shards that the member should own, including those it already serves.
	Take []*Shard
	// Give lists its handovers. One may start once its successor is Receiving.
	Give []Move
	// Delete removes records that are no longer needed.
	Delete []catalog.StateChange
	// Offered means that another member is about to hand shards over.
	Offered bool
	// Suspects means that another member's shards may be about to fail over.
	Suspects bool
	// Probation is the value for Member.Probation.
	Probation []string
	// Slower means that the member is much slower than the others now. Lagging is the value for Member.Lagging.
	Slower, Lagging bool
	// HeldElsewhere is a shard that an Exclusive member would wait for in vain, or nil.
	HeldElsewhere *Shard
	// Reserve means that an Exclusive member must not release its shards when it stops. A server would
	// take them at once, and keep the program from restarting.
	Reserve bool
	// Members counts the responsive members, and Waiting the shards without a responsive owner.
	Members, Waiting int
}

// Move is the handover of a shard to a successor.
type Move struct {
	Shard segment.Shard
	To    Member
}

// planning is the state of one call of Plan.
type planning struct {
	*Planner
	Plan
	view    *View
	self    Member
	takers  []Member
	weights Weights
	owned   map[string][]segment.Shard

	probers   int             // other responsive members that probe
	unreached map[string]bool // by one of them
	failing   map[string]int  // how many of them keep failing to reach a member
}

// Plan decides on the view last observed. dirs holds the identities of the shard directories
// that are on the member's disk and not being served.
func (p *Planner) Plan(v *View, self Member, dirs map[segment.Shard]segment.UUID) Plan {
	g := planning{Planner: p, view: v, self: self, owned: map[string][]segment.Shard{}, unreached: map[string]bool{}, failing: map[string]int{}}
	for _, m := range v.Members {
		if g.responsive(m.ID) {
			g.Members++
			if m.Offering && m.ID != self.ID {
				g.Offered = true
			}
			if self.Exclusive && !m.Exclusive {
				g.Reserve = true
			}
			if m.Run != "" && m.ID != self.ID {
				g.addProbes(m)
			}
		}
		if g.accepts(m.ID) {
			g.takers = append(g.takers, m)
		}
		if g.mayFailOver(m) {
			g.Suspects = true
		}
		if p.onProbation(m) {
			g.Probation = append(g.Probation, m.Address)
		}
	}
	g.Probation = slices.Compact(g.Probation)
	g.weights = g.agreedWeights()
	g.compareSpeed()
	vacant := g.classify(dirs)
	g.chooseTakers(vacant)
	g.fill(vacant, dirs)
	if self.Exclusive {
		g.HeldElsewhere = g.heldElsewhere()
	} else if self.Draining {
		g.drain(func(m Member) bool { return g.reachedByAll(m) && !g.keepsFailing(m) })
		g.drain(g.reachedByAll)
		g.drain(g.reachedBySelf)
	} else if g.isolated() {
		g.drain(func(m Member) bool { return m.Stable && g.reachedByAll(m) })
	} else if g.Lagging {
		g.drain(func(m Member) bool { return g.dependable(m) && g.outpacesSelf(m) })
	} else if len(vacant) == 0 {
		g.balance()
	}
	g.collectGarbage()
	return g.Plan
}

func (g *planning) mayFailOver(m Member) bool {
	troubled := m.late || m.Stalled
	return troubled && m.ID != g.self.ID && g.view.hasPublishedShard(m.ID)
}

// predecessor reports whether a member appears to be this writer before a restart.
func (g *planning) predecessor(id string) bool {
	q := g.peers[id]
	if id == g.self.ID || q.beating {
		return false // it is still running
	}
	sameLock := q.Lock != "" && q.Lock == g.self.Lock
	return q.Address == g.self.Address || sameLock
}

func (g *planning) responsive(id string) bool {
	q := g.peers[id]
	return q.present && !q.down && !g.suspect(id) && !g.predecessor(id)
}

func (g *planning) accepts(id string) bool {
	return g.responsive(id) && !g.peers[id].Draining && !g.peers[id].Unfit
}

// addProbes takes in what another responsive member has not reached.
func (g *planning) addProbes(m Member) {
	g.probers++
	for id, reason := range m.Unreached {
		if g.unreached[id] = true; reason != "" {
			g.failing[id]++
		}
	}
}

func (g *planning) reachedBySelf(m Member) bool {
	_, unreached := g.self.Unreached[m.ID]
	return !unreached
}

// reachedByAll reports whether every writer can forward to a member. Their DNS caches may differ.
func (g *planning) reachedByAll(m Member) bool {
	return g.reachedBySelf(m) && !g.unreached[m.ID]
}

// isolated reports whether all other writers keep failing to reach this one.
func (g *planning) isolated() bool {
	return g.failing[g.self.ID] > 0 && g.failing[g.self.ID] == g.probers
}

// classify attributes shards to their members and returns those that anyone may take.
func (g *planning) classify(dirs map[segment.Shard]segment.UUID) (vacant []*Shard) {
	for i := range g.view.Shards {
		s := &g.view.Shards[i]
		n, id := s.Row.Shard, s.Member()
		identity, onDisk := dirs[n]
		hasOwnersDir := onDisk && identity == s.Row.Owner
		switch {
		case g.staysWithMember(s):
			g.assign(s, id)
		case hasOwnersDir && g.mayResume(id, n):
			g.assign(s, g.self.ID)
		case g.isVacant(s):
			vacant = append(vacant, s)
			g.Waiting++
		case id != "" || g.leaseExpired(s):
			g.Waiting++
		}
	}
	return vacant
}

// staysWithMember reports whether the member that a shard's claim names can serve it. For a released
// shard that is the successor, which must also be able to accept shards.
func (g *planning) staysWithMember(s *Shard) bool {
	if !g.responsive(s.Member()) || g.failedToOpen(s) {
		return false
	}
	if s.released() {
		return g.accepts(s.Member())
	}
	replaceable := s.Published() && s.Member() != g.self.ID && g.stalled(s.Member())
	return !replaceable
}

// isVacant reports whether anyone may take a shard that does not stay with its member.
func (g *planning) isVacant(s *Shard) bool {
	if s.released() {
		return true
	}
	abandoned := s.Member() == "" || g.failedToOpen(s) || g.dead(s.Member())
	if s.Published() {
		return abandoned || g.peers[s.Member()].down || g.stalled(s.Member())
	}
	if !abandoned {
		return false
	}
	// A takeover may strand local rows, so the lease must be over by both the catalog's clock and this
	// member's. A clock jump or a catalog outage alone then moves nothing.
	waitedOutLease := g.clock >= g.leases[s.Row.Shard].deadline
	return g.leaseExpired(s) && waitedOutLease
}

func (g *planning) failedToOpen(s *Shard) bool {
	return slices.Contains(g.peers[s.Member()].Failed, s.Row.Shard)
}

func (g *planning) leaseExpired(s *Shard) bool { return !g.view.Now.Before(s.Row.LeaseEnd) }

// mayResume reports whether to resume a shard from its owner's directory. If that owner was
// seen running, this disk may be a clone, and it gets no head start.
func (g *planning) mayResume(id string, n segment.Shard) bool {
	return !g.peers[id].beating && !slices.Contains(g.self.Failed, n)
}

func (g *planning) assign(s *Shard, id string) {
	g.owned[id] = append(g.owned[id], s.Row.Shard)
	if id == g.self.ID && !g.self.Draining {
		g.Take = append(g.Take, s)
	}
}

// leastLoaded returns the eligible taker with the fewest shards.
func (g *planning) leastLoaded(eligible func(Member) bool) (best Member, found bool) {
	for _, m := range g.takers {
		if !eligible(m) {
			continue
		}
		if !found || len(g.owned[m.ID]) < len(g.owned[best.ID]) {
			best, found = m, true
		}
	}
	return best, found
}

// fill spreads vacant shards. A member with a directory of the shard does not wait for its
// turn, because its rows keep their positions if nobody has fenced the chain yet.
func (g *planning) fill(vacant []*Shard, dirs map[segment.Shard]segment.UUID) {
	since := make(map[segment.Shard]time.Duration, len(vacant))
	for _, s := range vacant {
		n := s.Row.Shard
		since[n] = g.clock
		if earlier, ok := g.vacant[n]; ok {
			since[n] = earlier
		}
		_, onDisk := dirs[n]
		able := func(m Member) bool { return !slices.Contains(m.Failed, n) }
		reached := func(m Member) bool { return able(m) && g.failing[m.ID] == 0 && g.self.Unreached[m.ID] == "" }
		reliable := func(m Member) bool { return reached(m) && !g.keepsFailing(m) }
		suitable := able
		if slices.ContainsFunc(g.takers, reliable) {
			suitable = reliable
		} else if slices.ContainsFunc(g.takers, reached) {
			suitable = reached
		}
		mayKeepRows := onDisk && able(g.self)
		leftByOthers := g.clock-since[n] >= takeAnywayAfter && suitable(g.self)
		outOfTurn := mayKeepRows || leftByOthers
		if outOfTurn && g.selfTakes() || g.lastResort(s) {
			g.assign(s, g.self.ID)
		} else if m, ok := g.leastLoaded(suitable); ok {
			g.assign(s, m.ID)
		}
	}
	g.vacant = since
}

func (g *planning) selfTakes() bool {
	return slices.ContainsFunc(g.takers, func(m Member) bool { return m.ID == g.self.ID })
}

// lastResort reports whether the only member takes a shard in spite of a full disk. That cannot strand
// rows, and clients then learn why their appends fail.
func (g *planning) lastResort(s *Shard) bool {
	nobodys := s.released() || s.Row.Owner == segment.UUID{}
	return nobodys && g.Members == 1 && g.self.LowOnDisk
}

// drain plans the handover of all of this member's shards.
func (g *planning) drain(eligible func(Member) bool) {
	for len(g.owned[g.self.ID]) > 0 {
		to, ok := g.leastLoaded(func(m Member) bool { return m.ID != g.self.ID && eligible(m) })
		if !ok {
			return
		}
		g.move(g.self.ID, to)
	}
}

// collectGarbage deletes the records of earlier epochs, and of dead members without shards.
func (g *planning) collectGarbage() {
	g.Delete = slices.Clone(g.view.obsolete)
	for _, m := range g.view.Members {
		restarted := g.predecessor(m.ID) && m.Age > 2*Heartbeat+m.Slack
		dead := g.dead(m.ID) || restarted
		if dead && !slices.ContainsFunc(g.view.Shards, func(s Shard) bool { return s.Member() == m.ID }) {
			g.Delete = append(g.Delete, catalog.StateChange{Key: MemberPrefix + m.ID, Expect: m.Version, Delete: true})
		}
	}
	g.Delete = g.Delete[:min(len(g.Delete), catalog.MaxPage)]
}
