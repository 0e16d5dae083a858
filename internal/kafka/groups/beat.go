package groups

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// Beat serves a member of the consumer protocol, which joins, stays and leaves with this one request.
// It makes no catalog request unless the member's state changes.
func (s *Session) Beat(ctx context.Context, name string, b membership.Beat) (out membership.BeatReply, _ error) {
	grant, err := s.checkNamed(toConsume, name)
	if err == nil {
		err = cmp.Or(s.limitSubscription(grant.For(acl.Describe), &b), b.Check())
	}
	if err != nil {
		return out, err
	}
	g, err := s.openGroup(ctx, name, b.Epoch == membership.JoinEpoch)
	if errors.Is(err, ErrNoGroup) {
		err = b.NoGroup()
	}
	if err != nil {
		return out, err
	}
	size := 0
	if g.is(func(m *membership.Group) bool { return m.Subscribes(&b) }) {
		size, err = b.Size(), s.refreshCluster(ctx, b.Rack != "")
		if err == nil && g.is((*membership.Group).Classic) { // the upgrade takes assigned names for the current topics
			err = s.watchTopics(ctx, g)
		}
	}
	if err != nil {
		return out, err
	}
	out, err = awaitStep(ctx, s.Coordinator, g, size, func(m *membership.Group, now time.Time) (<-chan membership.BeatReply, error) {
		if grant.StreamLimits() != nil && s.hidesMembers(grant, affectedBy(m, &b), "") {
			return nil, refuseMembers(grant)
		}
		m.SetCluster(s.cluster())
		return m.Beat(now, b), nil
	})
	if err = cmp.Or(err, out.Err); err == nil && b.Epoch == membership.LeaveEpoch {
		s.saveGroup(ctx, g)
	}
	return out, err
}

// affectedBy returns all members for a join, and otherwise the sender, whose ID need not be a secret.
func affectedBy(m *membership.Group, b *membership.Beat) membership.Snapshot {
	if b.Epoch == membership.JoinEpoch {
		return m.Snapshot()
	}
	sender, _ := m.Member(b.MemberID)
	return membership.Snapshot{Members: []membership.Member{sender}}
}

// limitSubscription refuses named topics outside a grant, and keeps the pattern inside it.
func (s *Session) limitSubscription(grant broker.Grant, b *membership.Beat) error {
	prefix := s.broker.PrefixCache().Get()
	for _, name := range b.Topics {
		if err := grant.CheckAs(ErrTopicForbidden, broker.OnAnyPartition(prefix, name)); err != nil {
			return err
		}
	}
	b.Principal, b.Readable = grant.Principal(), nil
	if grant.StreamLimits() == nil {
		return nil
	}
	b.Readable = []string{}
	for _, streams := range grant.StreamLimits().Within(string(prefix)) {
		b.Readable = append(b.Readable, strings.TrimPrefix(streams, string(prefix)))
	}
	return nil
}

// CheckMember returns an error if a member of the consumer protocol must not start from the
// committed offsets, because its epoch is not the current one.
func (s *Session) CheckMember(ctx context.Context, name, memberID string, epoch int32) error {
	if _, err := s.checkGroup(toDescribe, name); err != nil {
		return err
	}
	g, err := s.openGroup(ctx, name, false)
	if errors.Is(err, ErrNoGroup) {
		return nil
	} else if err != nil {
		return err
	}
	return g.with(func(m *membership.Group, _ time.Time) error { return m.CheckFetch(memberID, epoch) })
}
