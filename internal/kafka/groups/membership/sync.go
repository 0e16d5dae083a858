package membership

import "time"

// Sync is a request for a member's assignment. The leader's request has everyone's.
type Sync struct {
	Identity
	Generation             int32
	ProtocolType, Protocol string            // checked unless empty
	Assignments            map[string][]byte // by member ID
}

func (s *Sync) agrees(protocolType, protocol string) bool {
	return (s.ProtocolType == "" || s.ProtocolType == protocolType) && (s.Protocol == "" || protocol == "" || s.Protocol == protocol)
}

// Synced is the response to a Sync.
type Synced struct {
	ProtocolType, Protocol string
	Assignment             []byte
	Err                    error
}

// Sync returns a channel that receives one response, once the leader's assignments are stored.
func (g *Group) Sync(now time.Time, s Sync) <-chan Synced {
	reply := make(chan Synced, 1)
	m, err := g.hear(now, s.Identity, s.Generation)
	switch {
	case err != nil:
	case g.plan != nil:
		if err = g.syncMixed(now, m, &s, reply); err == nil {
			return reply
		}
	case !s.agrees(g.protocolType, g.protocol):
		if err = ErrProtocol; m.revision > 0 && g.state == Preparing { // it joined before a downgrade
			err = ErrRebalancing
		}
	case g.state == Preparing:
		err = ErrRebalancing
	case g.state == Completing && m.MemberID == g.leader && !g.assigned:
		err = g.assign(s.Assignments)
	}
	if err != nil {
		reply <- Synced{Err: err}
		return reply
	}
	if m.syncing != nil {
		m.syncing <- Synced{Err: ErrRebalancing}
	}
	if m.syncing, m.synced = reply, true; g.state == Stable {
		g.deliver(now, m)
	}
	return reply
}

func (g *Group) assign(assignments map[string][]byte) error {
	size := 0
	for _, m := range g.members {
		size += len(assignments[m.MemberID])
	}
	if size > MaxBytes {
		return ErrFull
	}
	for _, m := range g.members {
		m.Assignment = assignments[m.MemberID]
	}
	g.assigned = true
	g.revision++
	return nil
}

func (g *Group) deliver(now time.Time, m *member) {
	m.syncing <- Synced{ProtocolType: g.protocolType, Protocol: g.protocol, Assignment: m.Assignment}
	m.syncing, m.heard, m.held = nil, now, m.Assignment
}

// Snapshot is a group at one moment. The fields with JSON names are stored.
type Snapshot struct {
	State        State    `json:"-"`
	Generation   int32    `json:"generation"`
	ProtocolType string   `json:"protocol_type"`
	Protocol     string   `json:"protocol"`
	Leader       string   `json:"leader"`
	Members      []Member `json:"members"`
	// Plan is set under the consumer protocol. Generation is then the group's epoch.
	Plan *Plan `json:"plan,omitempty"`

	revision uint64
}

func (g *Group) summary() Snapshot {
	return Snapshot{State: g.State(), Plan: g.plan, Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader, revision: g.revision}
}

// Snapshot describes the group and its members.
func (g *Group) Snapshot() Snapshot {
	s := g.summary()
	for _, m := range g.members {
		s.Members = append(s.Members, m.Member)
	}
	return s
}

// Unsaved reports whether the coordinator must store a Snapshot and pass it to Saved. If it cannot,
// it must Close the group and load it again.
func (g *Group) Unsaved() bool { return g.saved != g.revision }

// Saved responds to the requests that waited for a snapshot, unless their response has changed since.
func (g *Group) Saved(now time.Time, s Snapshot) {
	if g.plan != nil {
		g.saved = max(g.saved, s.revision)
		for _, m := range g.members {
			if m.waiting != nil && m.revision <= g.saved {
				m.waiting(nil)
				m.waiting, m.heard = nil, now
			}
		}
		return
	}
	if s.revision != g.revision || !g.Unsaved() {
		return
	}
	if g.saved = g.revision; g.state == Completing {
		g.state = Stable
	}
	for _, m := range g.members {
		if m.joining != nil {
			g.respond(now, m)
		}
		if m.syncing != nil {
			g.deliver(now, m)
		}
	}
}
