package membership

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"
)

// maxName limits the names that other members receive, which every version of a response must be
// able to hold. It is also how much of a client ID a member ID repeats.
const maxName = 255

// Join is a request to take part in the group's next generation. A new member has no MemberID.
type Join struct {
	Member
	ProtocolType string
	// RequireID makes a new dynamic member request its ID first, so that one whose join times out
	// does not leave a member behind with each attempt.
	RequireID bool
	// CanSkip means that the member understands Joined.SkipAssignment.
	CanSkip bool
}

// Joined is the response to a Join. Only the leader gets Members. With ErrMemberIDRequired,
// MemberID is the ID to join with.
type Joined struct {
	Snapshot
	MemberID string
	// SkipAssignment tells a restarted static leader to watch the topics, but to keep the assignment.
	SkipAssignment bool
	Err            error
}

// Check returns an error for a request that no group would accept.
func (j *Join) Check() error {
	switch {
	case j.SessionTimeout < MinSessionTimeout || j.SessionTimeout > MaxSessionTimeout:
		return ErrSessionTimeout
	case j.ProtocolType == "" || len(j.ProtocolType) > maxName || len(j.Protocols) == 0 || len(j.Protocols) > maxProtocols:
		return ErrProtocol
	case len(j.InstanceID) > maxName || slices.ContainsFunc(j.Protocols, func(p Protocol) bool { return len(p.Name) > maxName }):
		return ErrName
	}
	return nil
}

// Join returns a channel that receives one response, usually when all members have joined.
func (g *Group) Join(now time.Time, j Join) <-chan Joined {
	reply := make(chan Joined, 1)
	if g.plan != nil && len(g.members) > 0 {
		if err := g.joinMixed(now, &j, reply); err != nil {
			reply <- Joined{Err: err}
		}
		return reply
	}
	m, err := g.admit(&j)
	if err == nil && g.plan != nil { // an empty group starts again
		g.plan, g.state, g.generation, g.protocolType = nil, Empty, 0, ""
	}
	switch {
	case err != nil:
		reply <- Joined{Err: err}
	case m != nil:
		g.rejoin(now, m, &j, reply)
	case j.MemberID == "" && j.InstanceID == "" && j.RequireID:
		id := g.memberID(&j)
		g.invited[id] = now.Add(j.SessionTimeout)
		reply <- Joined{MemberID: id, Err: ErrMemberIDRequired}
	default:
		if delete(g.invited, j.MemberID); j.MemberID == "" {
			j.MemberID = g.memberID(&j)
		}
		g.add(&member{Member: j.Member, joining: reply})
		first := g.state == Empty
		g.protocolType = j.ProtocolType
		if g.prepare(now); first || now.Before(g.delayed) {
			g.delayed = now.Add(InitialDelay)
		}
	}
	g.completeJoin(now)
	return reply
}

// memberID begins with the instance ID, by which a restarted static member sees that it was the leader.
func (g *Group) memberID(j *Join) string {
	prefix := cmp.Or(j.InstanceID, j.ClientID)
	return strings.ToValidUTF8(prefix[:min(len(prefix), maxName)], "") + "-" + g.newID()
}

// admit checks a request, and returns the member that it updates, if any.
func (g *Group) admit(j *Join) (m *member, err error) {
	_, invited := g.invited[j.MemberID]
	switch {
	case j.MemberID == "":
		m = g.static(j.InstanceID)
	case !invited || j.InstanceID != "":
		m, err = g.find(j.Identity)
	}
	if err := cmp.Or(j.Check(), g.checkProtocols(j, m), err); err != nil {
		return nil, err
	}
	if !g.fits(m, j.Size()) || m == nil && !invited && len(g.members)+len(g.invited) >= MaxMembers {
		return nil, ErrFull
	}
	return m, nil
}

func (g *Group) checkProtocols(j *Join, replaced *member) error {
	shared := func(p Protocol) bool { return g.supports(p.Name, replaced) }
	if len(g.members) > 0 && j.ProtocolType != g.protocolType || len(j.Protocols) > maxProtocols || !slices.ContainsFunc(j.Protocols, shared) {
		return ErrProtocol
	}
	return nil
}

// fits reports whether the group has space for a member of some size, which may replace another.
func (g *Group) fits(replaced *member, size int) bool {
	for _, other := range g.members {
		if other != replaced {
			size += other.Size()
		}
	}
	return size <= MaxBytes
}

// supports reports whether all classic members but one support a protocol.
func (g *Group) supports(protocol string, except *member) bool {
	return !slices.ContainsFunc(g.members, func(m *member) bool {
		_, ok := m.Metadata(protocol)
		return !ok && m != except && m.Classic()
	})
}

func (g *Group) rejoin(now time.Time, m *member, j *Join, reply chan<- Joined) {
	before, restarted := m.Member, j.MemberID == ""
	if restarted {
		m.refuse(ErrFenced)
		delete(g.byID, m.MemberID)
		m.MemberID, m.oldID, m.held = g.memberID(j), m.MemberID, nil
		if g.byID[m.MemberID] = m; g.leader == before.MemberID {
			g.leader = m.MemberID
		}
	}
	m.refuse(ErrRebalancing) // the member no longer waits for its earlier request
	j.Identity, j.Assignment = m.Identity, m.Assignment
	m.Member, m.heard, m.joining, m.canSkip = j.Member, now, reply, j.CanSkip

	unchanged := slices.EqualFunc(before.Protocols, m.Protocols, func(a, b Protocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
	switch {
	case restarted && g.state == Stable && g.selectProtocol() == g.protocol && g.sameTopics(&before, &m.Member):
		g.revision++ // Saved responds, so that no later coordinator can accept the old ID
	case !restarted && unchanged && (g.state == Completing || g.state == Stable && m.MemberID != g.leader):
		g.respond(now, m) // it has missed the response; a leader joins again to force a rebalance
	default:
		g.prepare(now)
	}
}

// prepare starts a rebalance, unless one is waiting for members already.
func (g *Group) prepare(now time.Time) {
	if g.state == Preparing {
		return
	}
	unfinished := g.state == Completing
	g.state, g.assigned, g.saved = Preparing, false, g.revision
	g.deadline, g.delayed = now.Add(g.rebalanceTimeout()), time.Time{}
	for _, m := range g.members {
		if unfinished {
			m.Assignment = nil
		}
		if m.syncing != nil {
			m.syncing <- Synced{Err: ErrRebalancing}
			m.syncing, m.heard = nil, now
		}
	}
}

func (g *Group) rebalanceTimeout() (d time.Duration) {
	for _, m := range g.members {
		d = max(d, m.RebalanceTimeout)
	}
	return d
}

// completeJoin begins the next generation if all members have joined, or their time has passed.
func (g *Group) completeJoin(now time.Time) {
	if g.plan != nil || g.state != Preparing {
		return
	}
	absent := func(m *member) bool { return m.joining == nil }
	if len(g.members) > 0 && now.Before(g.deadline) && (now.Before(g.delayed) || len(g.invited) > 0 || slices.ContainsFunc(g.members, absent)) {
		return
	}
	for _, m := range slices.Clone(g.members) {
		if absent(m) && m.InstanceID == "" { // a static member stays until its session ends
			g.remove(m)
		}
	}
	first := slices.IndexFunc(g.members, func(m *member) bool { return !absent(m) })
	if first < 0 && len(g.members) > 0 {
		g.deadline = now.Add(g.rebalanceTimeout())
		return
	}
	g.generation, g.delayed = max(g.generation+1, 1), time.Time{} // a negative one would mean none
	if len(g.members) == 0 {
		g.state, g.protocol, g.leader = Empty, "", ""
		g.revision++
		return
	}
	if leader := g.byID[g.leader]; leader == nil || absent(leader) {
		g.leader = g.members[first].MemberID
	}
	g.state, g.protocol = Completing, g.selectProtocol()
	// A very short rebalance timeout must still leave time for the round trip.
	g.deadline = now.Add(max(g.rebalanceTimeout(), MinSessionTimeout))
	for _, m := range g.members {
		m.synced = false
	}
	for _, m := range g.members {
		if !absent(m) {
			g.respond(now, m)
		}
	}
}

func (g *Group) respond(now time.Time, m *member) {
	out := Joined{Snapshot: g.summary(), MemberID: m.MemberID}
	switch {
	case m.MemberID != g.leader:
	case g.state == Completing || m.canSkip:
		out.Snapshot, out.SkipAssignment = g.Snapshot(), g.state != Completing
	default:
		// A restarted static leader must not compute an assignment, which would be ignored.
		out.Leader = m.oldID
	}
	m.joining <- out
	m.joining, m.heard = nil, now
}

// selectProtocol lets each member vote for the first of its protocols that all support.
func (g *Group) selectProtocol() (winner string) {
	votes := map[string]int{}
	for _, p := range g.members[0].Protocols {
		if g.supports(p.Name, nil) {
			votes[p.Name] = 0
		}
	}
	most := 0
	for _, m := range g.members {
		for _, p := range m.Protocols {
			if n, shared := votes[p.Name]; shared {
				if votes[p.Name]++; n >= most {
					winner, most = p.Name, n+1
				}
				break
			}
		}
	}
	return winner
}
