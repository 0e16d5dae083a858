package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// The timing of the consumer protocol is that of Kafka's defaults.
const (
	BeatInterval = 5 * time.Second
	BeatTimeout  = 45 * time.Second
)

// The epochs with a meaning of their own.
const (
	JoinEpoch  int32 = 0
	LeaveEpoch int32 = -1
	// RestartEpoch is sent by a static member that keeps its partitions for its successor.
	RestartEpoch int32 = -2
)

// Beat is the one request of the consumer protocol. Fields that are nil, or empty strings, are unchanged.
type Beat struct {
	Identity         // the group chooses the MemberID of a new member that has none
	ClientID, Host   string
	Epoch            int32
	RebalanceTimeout *time.Duration
	Topics           []string
	Pattern          *string
	Rack, Assignor   string
	Owned            Partitions
	// Readable and Principal are set by the coordinator in every request. See Subscription.
	Readable  []string
	Principal acl.Principal
}

// BeatReply is the response to a Beat.
type BeatReply struct {
	MemberID string
	Epoch    int32
	Assigned Partitions // nil if unchanged
	Err      error

	followsACLs bool
}

// aclBeatInterval lets a change of ACLs reach a pattern's assignment within five seconds.
const aclBeatInterval = 2 * time.Second

// Interval returns when the member should send its next request.
func (r BeatReply) Interval() time.Duration {
	if r.followsACLs {
		return aclBeatInterval
	}
	return BeatInterval
}

// Check returns an error for a request that no group would accept.
func (b *Beat) Check() (err error) {
	switch {
	case b.Epoch == JoinEpoch && (!b.complete() || len(b.Owned) > 0):
		return fmt.Errorf("%w: join with a rebalance timeout, topics or a pattern, and an empty list of partitions", ErrBeat)
	case b.Epoch < RestartEpoch, b.Epoch == RestartEpoch && b.InstanceID == "":
		return fmt.Errorf("%w: epoch %d; leave with -1, or with -2 and an instance ID", ErrBeat, b.Epoch)
	case max(len(b.MemberID), len(b.InstanceID), len(b.Rack)) > maxName:
		return ErrName
	case b.Assignor != "" && b.Assignor != Uniform && b.Assignor != Range:
		return ErrAssignor
	case b.Epoch == JoinEpoch && b.Pattern != nil:
		_, err = CompilePattern(*b.Pattern)
	}
	return err
}

// complete reports whether the request has all fields, as it does after any error.
func (b *Beat) complete() bool {
	return b.RebalanceTimeout != nil && (b.Topics != nil || b.Pattern != nil) && b.Owned != nil
}

// Size estimates the memory that the request can add.
func (b *Beat) Size() int {
	return (&Member{Identity: b.Identity, ClientID: b.ClientID, Subscription: b.update(Subscription{})}).Size()
}

func (b *Beat) update(s Subscription) Subscription {
	if b.Topics != nil {
		s.Topics = sortedSet(b.Topics)
	}
	if b.Pattern != nil {
		s.Pattern = *b.Pattern
	}
	s.Rack, s.Assignor, s.Readable = cmp.Or(b.Rack, s.Rack), cmp.Or(b.Assignor, s.Assignor), b.Readable
	if s.Principal = b.Principal; s.Pattern == "" {
		s.Principal = acl.Principal{}
	}
	return s
}

// Subscribes reports whether a request joins the group or changes a subscription.
func (g *Group) Subscribes(b *Beat) bool {
	m := g.byID[b.MemberID]
	if m == nil || b.Epoch <= JoinEpoch {
		return b.Epoch == JoinEpoch
	}
	s := b.update(m.Subscription)
	return s.Pattern != m.Pattern || s.Rack != m.Rack || !slices.Equal(s.Topics, m.Topics)
}

// Beat returns a channel that receives one response: at once, unless the member has changes to store.
func (g *Group) Beat(now time.Time, b Beat) <-chan BeatReply {
	reply := make(chan BeatReply, 1)
	m, out, err := g.beat(now, &b)
	respond := func(err error) {
		if err != nil {
			out = BeatReply{Err: err}
		}
		reply <- out
	}
	if m == nil {
		respond(err)
	} else {
		g.whenStored(m, respond)
	}
	return reply
}

// beat returns the member, if the response depends on its stored state.
func (g *Group) beat(now time.Time, b *Beat) (m *member, out BeatReply, err error) {
	if err := b.Check(); err != nil {
		return nil, out, err
	}
	if g.applied != g.cluster {
		g.EvictOutdated(now, func(name string) TopicID { return g.cluster.Topics[name].ID })
	}
	if m, err = g.sender(b); err != nil {
		return nil, out, err
	}
	out = BeatReply{MemberID: b.MemberID, Epoch: b.Epoch}
	switch b.Epoch {
	case LeaveEpoch:
		g.dismiss(now, m)
		return nil, out, nil
	case RestartEpoch:
		assigned := Partitions{}
		for p := range m.Assigned {
			assigned[p] = JoinEpoch
		}
		g.hold(m, assigned, nil)
		m.Epoch, m.deadline = RestartEpoch, time.Time{}
		g.touch(m)
		return m, out, nil
	}
	s, err := g.subscriptionOf(m, b)
	if err == nil && g.plan == nil {
		err = g.upgrade(now)
	}
	if err != nil {
		return nil, out, err
	}
	if b.MemberID == "" {
		b.MemberID = g.newID()
	}
	m = g.seat(m, b.Identity)
	return m, g.advance(now, m, b, s), nil
}

// NoGroup returns the error for a request other than a join, if no group uses the consumer protocol.
// A rebuild or an older coordinator may have dropped the members, so they are told to join again.
func (b *Beat) NoGroup() error {
	if b.Epoch > JoinEpoch {
		return ErrUnknownMember
	}
	return ErrGroupType
}

// sender returns the member that a request updates or replaces, or nil for a new one.
func (g *Group) sender(b *Beat) (*member, error) {
	if b.Epoch == JoinEpoch {
		m, static := g.byID[b.MemberID], g.static(b.InstanceID)
		if static != nil && static != m && (m != nil || !static.Classic() && static.Epoch != RestartEpoch) {
			return nil, ErrInstanceInUse
		}
		return cmp.Or(static, m), nil
	}
	if g.plan == nil {
		return nil, b.NoGroup()
	}
	m, err := g.find(b.Identity)
	if err != nil || b.Epoch < 0 || b.Epoch == m.Epoch {
		return m, err
	}
	foreign := func(p Partition) bool { return !m.Assigned.Has(p) && !m.Revoking.Has(p) }
	if b.Epoch > m.Epoch || b.Epoch != m.Previous || b.Owned == nil || b.Owned.some(foreign) {
		return nil, ErrFencedEpoch
	}
	return m, nil // it has missed a response
}

// subscriptionOf returns a member's subscription after a request. m is nil for a new member.
func (g *Group) subscriptionOf(m *member, b *Beat) (s Subscription, err error) {
	var was Subscription
	if m != nil {
		was = m.Subscription
	}
	s = b.update(was)
	if (m == nil || s.size() > was.size()) && (!g.fits(m, b.Size()) || m == nil && len(g.members) >= MaxMembers) {
		return s, ErrFull
	}
	sameLimits := slices.Equal(s.Readable, was.Readable) && (s.Readable == nil) == (was.Readable == nil)
	if s.Pattern != was.Pattern || s.Principal != was.Principal || !sameLimits {
		s.Matched, err = s.match(g.cluster)
	}
	return s, err
}

// seat adds a member if m is nil, and otherwise gives m's place to an identity.
func (g *Group) seat(m *member, id Identity) *member {
	switch {
	case m == nil:
		m = &member{Member: Member{Identity: id}}
		g.add(m)
	case m.MemberID != id.MemberID:
		m.refuse(ErrFenced)
		delete(g.byID, m.MemberID)
		m.Identity, m.Epoch, m.Previous, g.byID[id.MemberID] = id, JoinEpoch, JoinEpoch, m
	case id.InstanceID != "" && id.InstanceID != m.InstanceID:
		m.Identity = id
	default:
		return m
	}
	g.touch(m)
	return m
}

func (g *Group) advance(now time.Time, m *member, b *Beat, s Subscription) BeatReply {
	if timeout := *cmp.Or(b.RebalanceTimeout, &m.RebalanceTimeout); timeout != m.RebalanceTimeout || m.Classic() {
		m.RebalanceTimeout, m.Protocols, m.deadline = timeout, nil, time.Time{}
		g.touch(m)
	}
	m.ClientID, m.Host, m.SessionTimeout, m.heard = b.ClientID, b.Host, BeatTimeout, now
	before, resubscribed := m.Assigned, g.resubscribe(now, m, s)
	g.reconcile(m, func(p Partition) bool { return b.Owned == nil || b.Owned.Has(p) }, cmp.Or(b.Epoch, m.Epoch), resubscribed)
	if len(m.Revoking) > 0 {
		m.await(now)
	}
	out := BeatReply{MemberID: m.MemberID, Epoch: m.Epoch, followsACLs: m.followsACLs()}
	if b.complete() || m.waiting != nil || m.revision > g.saved && !maps.Equal(before, m.Assigned) {
		out.Assigned = m.Assigned.Union(nil)
	}
	return out
}
