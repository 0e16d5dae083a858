package membership

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file changes a group's protocol, and serves classic members under the consumer protocol.
// Their generation is their epoch, and each of their joins is one step of reconciliation.

// upgrade changes to the consumer protocol. Members keep their partitions.
func (g *Group) upgrade(now time.Time) error {
	joined, assigned := make([]metadata, len(g.members)), make([]map[string][]int32, len(g.members))
	for i, m := range g.members {
		data, ok := m.Metadata(g.protocol)
		if !ok {
			data = m.Protocols[0].Metadata
		}
		assignment := m.held
		if g.state == Stable {
			assignment = m.Assignment
		}
		if joined[i], ok = decodeMetadata(data); ok {
			assigned[i], ok = decodeAssignment(assignment)
		}
		if !ok || g.protocolType != ConsumerType {
			return fmt.Errorf("%w: its members are not consumers with a standard assignor; stop them first", ErrGroupType)
		}
	}
	if len(g.members) == 0 || g.generation == 0 {
		g.generation = 1
	}
	clear(g.invited)
	g.plan, g.protocolType, g.protocol, g.leader = &Plan{Epoch: g.generation, Names: map[TopicID]string{}}, ConsumerType, "", ""
	for i, m := range g.members {
		if m.joining != nil || m.syncing != nil {
			m.heard = now
		}
		m.refuse(ErrRebalancing)
		g.hold(m, g.claim(assigned[i]), nil)
		m.Subscription, m.Epoch, m.Target, m.Assignment, m.held = joined[i].Subscription, g.generation, m.Assigned, nil, nil
		g.touch(m)
	}
	for i, m := range g.members { // a cooperative member may not have released what it has just lost
		g.hold(m, m.Assigned, g.claim(joined[i].owned))
	}
	g.planTopics()
	unassigned := 0 // by an unfinished rebalance, or because the leader has not seen them yet
	for _, t := range g.plan.Topics {
		unassigned += int(t.Partitions)
	}
	for _, m := range g.members {
		unassigned -= len(m.Assigned)
	}
	g.unbalanced = len(g.members) > 0 && (g.state != Stable || unassigned != 0)
	return nil
}

// claim returns those of some partitions that exist and are not held. It is part of upgrade.
func (g *Group) claim(byName map[string][]int32) Partitions {
	out := Partitions{}
	for name, indexes := range byName {
		t := g.cluster.Topics[name]
		for _, index := range indexes {
			if p := (Partition{t.ID, index}); 0 <= index && index < t.Partitions && !g.taken.Has(p) {
				out[p], g.plan.Names[t.ID] = g.generation, name
			}
		}
	}
	return out
}

func (g *Group) onlyClassic() bool {
	return len(g.members) > 0 && !slices.ContainsFunc(g.members, func(m *member) bool { return !m.Classic() })
}

// downgrade changes to the classic protocol, once all members use it.
func (g *Group) downgrade(now time.Time) {
	for _, m := range g.members {
		m.refuse(ErrRebalancing)
		m.Assignment, m.held = encodeAssignment(&m.Member, m.Assigned, g.plan.Names), encodeAssignment(&m.Member, m.Held(), g.plan.Names)
		m.Subscription, m.Progress, m.deadline, m.heard, m.synced = Subscription{}, Progress{}, time.Time{}, now, true
	}
	clear(g.taken)
	g.plan, g.state, g.protocol, g.leader = nil, Stable, g.selectProtocol(), g.members[0].MemberID
	g.revision++
}

// joinMixed sends a response unless it returns an error.
func (g *Group) joinMixed(now time.Time, j *Join, reply chan<- Joined) (err error) {
	m := cmp.Or(g.static(j.InstanceID), g.byID[j.MemberID])
	if err := cmp.Or(j.Check(), g.checkProtocols(j, m)); err != nil {
		return err
	}
	own, ok := decodeMetadata(j.Protocols[0].Metadata)
	switch {
	case j.MemberID == "" && j.InstanceID == "" && j.RequireID:
		reply <- Joined{MemberID: g.memberID(j), Err: ErrMemberIDRequired}
		return nil
	case !ok:
		err = ErrProtocol
	case !g.fits(m, j.Size()+own.size()) || m == nil && len(g.members) >= MaxMembers:
		err = ErrFull
	case j.MemberID == "":
		j.MemberID, own.owned = g.memberID(j), nil
	case j.InstanceID != "" || len(own.owned) > 0 || len(j.MemberID) > 2*maxName: // not a new member with its assigned ID
		_, err = g.find(j.Identity)
	}
	if err != nil {
		return err
	}
	m = g.seat(m, j.Identity)
	m.ClientID, m.Host, m.Protocols, m.heard = j.ClientID, j.Host, j.Protocols, now
	m.SessionTimeout, m.RebalanceTimeout = j.SessionTimeout, j.RebalanceTimeout
	g.touch(m)
	for _, indexes := range own.owned {
		slices.Sort(indexes)
	}
	resubscribed := g.resubscribe(now, m, own.Subscription)
	g.reconcile(m, func(p Partition) bool {
		_, found := slices.BinarySearch(own.owned[g.plan.Names[p.Topic]], p.Index)
		return found
	}, m.Epoch, resubscribed)
	if g.onlyClassic() { // it has replaced the last other member
		// Only a member that knows that it leads will notice added partitions.
		stable := g.State() == Stable && j.CanSkip
		if g.downgrade(now); !stable {
			g.prepare(now)
		}
		g.leader, m.joining, m.canSkip = m.MemberID, reply, j.CanSkip
		g.completeJoin(now)
		return nil
	}
	m.deadline = now.Add(max(m.RebalanceTimeout, MinSessionTimeout)) // to request its assignment
	out := Joined{MemberID: m.MemberID, Snapshot: Snapshot{Generation: m.Epoch, ProtocolType: ConsumerType, Protocol: m.Protocols[0].Name}}
	g.whenStored(m, func(err error) {
		out.Err = err
		reply <- out
	})
	return nil
}

// syncMixed sends a response unless it returns an error.
func (g *Group) syncMixed(now time.Time, m *member, s *Sync, reply chan<- Synced) error {
	out := Synced{ProtocolType: ConsumerType, Protocol: m.Protocols[0].Name}
	if _, ok := m.Metadata(s.Protocol); ok { // the group may have chosen it before its upgrade
		out.Protocol = s.Protocol
	}
	switch {
	case !s.agrees(out.ProtocolType, out.Protocol):
		return ErrProtocol
	case m.Epoch != g.plan.Epoch && len(m.Revoking) == 0:
		m.await(now)
		return ErrRebalancing
	}
	m.deadline, out.Assignment = time.Time{}, encodeAssignment(&m.Member, m.Assigned, g.plan.Names)
	g.whenStored(m, func(err error) {
		if err != nil {
			out = Synced{Err: err}
		}
		reply <- out
	})
	return nil
}

// heartbeatMixed tells a member to join if that would take it further.
func (g *Group) heartbeatMixed(now time.Time, m *member) error {
	heldByOther := func(p Partition) bool { return g.taken.Has(p) && !m.Assigned.Has(p) }
	if m.Epoch == g.plan.Epoch && len(m.Revoking) == 0 && (!m.Blocked || m.Target.some(heldByOther)) {
		return nil
	}
	m.await(now)
	return ErrRebalancing
}
