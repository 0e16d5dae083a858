package membership

import (
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// Subscription is what a member wants under the consumer protocol. Its names are in order.
type Subscription struct {
	Topics  []string `json:"topics,omitempty"`
	Pattern string   `json:"pattern,omitempty"`
	// Readable limits the pattern to the topics whose name, with a slash after it, has one of these
	// prefixes. Nil allows all.
	Readable []string `json:"readable,omitzero"`
	// Principal, unless it is zero, limits the pattern to the topics that the ACLs let it describe.
	Principal acl.Principal `json:"principal,omitzero"`
	Matched   []string      `json:"matched,omitempty"`
	Rack      string        `json:"rack,omitempty"`
	Assignor  string        `json:"assignor,omitempty"`
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func (s *Subscription) topics() []string {
	switch {
	case len(s.Matched) == 0:
		return s.Topics
	case len(s.Topics) == 0:
		return s.Matched
	}
	return sortedSet(slices.Concat(s.Topics, s.Matched))
}

func (s *Subscription) followsACLs() bool { return s.Principal != acl.Principal{} }

func (s *Subscription) size() int {
	n := len(s.Pattern) + len(s.Rack) + len(s.Principal.Name)
	for _, name := range s.Topics {
		n += 16 + len(name)
	}
	return n
}

// Progress is how far a member is on the way to its target under the consumer protocol.
type Progress struct {
	Epoch int32 `json:"epoch,omitempty"`
	// Previous is the epoch that the member still has if the last response was lost.
	Previous int32      `json:"previous,omitempty"`
	Target   Partitions `json:"target,omitempty"`
	Assigned Partitions `json:"assigned,omitempty"`
	Revoking Partitions `json:"revoking,omitempty"`
	// Blocked means that others held a part of its target when it last asked.
	Blocked bool `json:"blocked,omitempty"`
}

// Held returns the partitions that no other member can get.
func (p *Progress) Held() Partitions { return p.Assigned.Union(p.Revoking) }

func (p *Progress) reconciled(epoch int32) bool {
	return p.Epoch == epoch && len(p.Revoking) == 0 && !p.Blocked
}

// hold replaces the partitions that a member holds.
func (g *Group) hold(m *member, assigned, revoking Partitions) {
	for p := range m.Held() {
		delete(g.taken, p)
	}
	m.Assigned, m.Revoking = assigned, revoking
	maps.Copy(g.taken, assigned)
	maps.Copy(g.taken, revoking)
}

// touch delays the member's responses until the group is stored.
func (g *Group) touch(m *member) {
	g.revision++
	m.revision = g.revision
}

// whenStored calls respond once, with nil when the member's state is stored.
func (g *Group) whenStored(m *member, respond func(error)) {
	if m.refuse(ErrRebalancing); m.revision > g.saved {
		m.waiting = respond
	} else {
		respond(nil)
	}
}

// resubscribe applies a member's request to the group's epoch and targets, and reports whether its topics changed.
func (g *Group) resubscribe(now time.Time, m *member, s Subscription) (changed bool) {
	changed = !slices.Equal(s.Topics, m.Topics) || s.Pattern != m.Pattern || !slices.Equal(s.Matched, m.Matched)
	moved := s.Rack != m.Rack
	if changed || moved || s.Assignor != m.Assignor || s.Principal != m.Principal {
		g.touch(m)
	}
	m.Subscription = s
	g.raiseEpoch(changed || g.unbalanced || moved && g.cluster.Rack != nil)
	g.unbalanced = false
	g.retarget(now)
	return changed
}

// reconcile takes a member one step towards its target. owns reports whether it may still be
// consuming a partition, and known is the epoch that it has.
func (g *Group) reconcile(m *member, owns func(Partition) bool, known int32, resubscribed bool) {
	if !resubscribed && m.reconciled(g.plan.Epoch) {
		return
	}
	before, subscribed := m.Progress, map[TopicID]bool{}
	for _, name := range m.topics() {
		subscribed[g.plan.Topics[name].ID] = true
	}
	keep, lose := m.Assigned.split(func(p Partition) bool { return subscribed[p.Topic] && m.Target.Has(p) })
	switch {
	case m.Revoking.some(owns):
		if resubscribed {
			keep, lose = m.Assigned.split(func(p Partition) bool { return subscribed[p.Topic] })
			g.hold(m, keep, lose.Union(m.Revoking))
		}
	case lose.some(owns):
		g.hold(m, keep, lose)
		m.deadline = time.Time{}
	default:
		m.Epoch, m.Blocked, m.deadline = g.plan.Epoch, false, time.Time{}
		for p := range m.Target {
			switch {
			case keep.Has(p) || !subscribed[p.Topic]:
			case g.taken.Has(p) && !m.Revoking.Has(p):
				m.Blocked = true
			default:
				keep[p] = m.Epoch
			}
		}
		g.hold(m, keep, nil)
	}
	if len(m.Revoking) == 0 || !maps.Equal(m.Revoking, before.Revoking) {
		m.Previous = known
	}
	if m.Epoch != before.Epoch || m.Blocked != before.Blocked || !maps.Equal(m.Assigned, before.Assigned) || !maps.Equal(m.Revoking, before.Revoking) {
		g.touch(m)
	}
}

// await starts the member's rebalance timeout, unless that is running.
func (m *member) await(now time.Time) {
	if m.deadline.IsZero() {
		m.deadline = now.Add(m.RebalanceTimeout)
	}
}

// overdue applies the member's own timeouts. They do not run while it waits for the store.
func (m *member) overdue(now time.Time) bool {
	if m.waiting != nil {
		if m.heard = now; !m.deadline.IsZero() {
			m.deadline = now.Add(m.RebalanceTimeout)
		}
		return false
	}
	return now.Sub(m.heard) >= m.SessionTimeout || !m.deadline.IsZero() && !now.Before(m.deadline)
}

// checkEpoch accepts an earlier epoch for partitions that the member has held ever since.
func (g *Group) checkEpoch(memberID string, epoch int32, partitions []Partition) error {
	m := g.byID[memberID]
	if m == nil {
		return ErrUnknownMember
	}
	gainedSince := func(p Partition) bool {
		return !m.Assigned.Has(p) && !m.Revoking.Has(p) || epoch < max(m.Assigned[p], m.Revoking[p])
	}
	switch {
	case epoch == m.Epoch, epoch < m.Epoch && len(partitions) > 0 && !slices.ContainsFunc(partitions, gainedSince):
		return nil
	case m.Classic():
		return ErrGeneration
	}
	return ErrStaleEpoch
}

// CheckFetch returns nil if a member may read the offsets at which it will start.
func (g *Group) CheckFetch(memberID string, epoch int32) error {
	if g.plan == nil {
		return nil
	}
	return g.checkEpoch(memberID, epoch, nil)
}
