package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// The error kinds of consumer groups, in addition to those of package membership.
var (
	ErrNotCoordinator  = errors.New("this writer does not coordinate the group; find its coordinator again")
	ErrGroupName       = errors.New("invalid group name")
	ErrNoGroup         = errors.New("no such group")
	ErrGroupNotEmpty   = errors.New("the group has members; stop them first")
	ErrTooManyGroups   = errors.New("too many new consumer groups")
	ErrGroupSubscribed = errors.New("the group's members consume the topic; stop them first")
	ErrOffsetMetadata  = errors.New("an offset's metadata is longer than 4096 characters")
	ErrGroupUnreadable = errors.New("a group's offsets are unreadable")
	ErrCommitSize      = errors.New("the group's offsets do not fit the catalog; commit fewer topics at once, or less metadata")
	ErrCommitVersion   = errors.New("a member of the consumer protocol needs OffsetCommit 9 or later")
	ErrTopicForbidden  = errors.New("the subscription has a topic that the token cannot read")
)

// maxGroupName keeps the keys of a group's records within catalog.MaxStateKey.
const maxGroupName = 512

// checkGroup checks a need for a group, and then the group's name.
func (s *Session) checkGroup(need broker.Need, name string) (broker.Grant, error) {
	grant, err := s.caller.Grant(need)
	if err != nil {
		return grant, err
	}
	if err := grant.Check(broker.OnGroup(name)); err != nil {
		return grant, err
	}
	if len(name) > maxGroupName {
		return grant, fmt.Errorf("%w: use at most %d bytes", ErrGroupName, maxGroupName)
	}
	return grant, nil
}

// checkNamed is checkGroup without the empty name, which can have offsets but no members.
func (s *Session) checkNamed(need broker.Need, name string) (broker.Grant, error) {
	grant, err := s.checkGroup(need, name)
	if err == nil && name == "" {
		err = fmt.Errorf("%w: set group.id", ErrGroupName)
	}
	return grant, err
}

// checkCoordinator is checkGroup for a request that only the coordinator serves.
func (s *Session) checkCoordinator(ctx context.Context, need broker.Need, name string) (broker.Grant, error) {
	grant, err := s.checkGroup(need, name)
	if err == nil {
		_, err = s.coordinates(ctx, name)
	}
	return grant, err
}

// hidesMembers reports whether a group has a member, other than self, that consumes a topic outside
// a token's streams. As with cursors, the token must neither disturb nor see such consumers.
func (c *Coordinator) hidesMembers(grant broker.Grant, members membership.Snapshot, self string) bool {
	if grant.StreamLimits() == nil {
		return false
	}
	members.Members = slices.DeleteFunc(slices.Clone(members.Members), func(m membership.Member) bool { return m.MemberID == self })
	consumed, _ := members.Subscriptions()
	return slices.ContainsFunc(slices.Collect(maps.Keys(consumed)), func(name string) bool { return !c.topics.VisibleTo(grant, name) })
}

func refuseMembers(grant broker.Grant) error {
	return grant.RefuseLimited("the group's members consume topics outside its streams; use another group or token")
}

// FindCoordinator returns the listener of the owner of the shard that a group's name hashes to.
func (s *Session) FindCoordinator(ctx context.Context, name string) (topic.Endpoint, error) {
	if _, err := s.checkGroup(toFind, name); err != nil {
		return topic.Endpoint{}, err
	}
	return s.topics.LeaderOf(ctx, s.caller.ChainOf(name))
}

// openAsMember opens a group for a member, or for a new one if create is set.
func (s *Session) openAsMember(ctx context.Context, name string, create bool) (*loadedGroup, broker.Grant, error) {
	grant, err := s.checkNamed(toConsume, name)
	if err != nil {
		return nil, grant, err
	}
	g, err := s.openGroup(ctx, name, create)
	if errors.Is(err, ErrNoGroup) {
		err = membership.ErrUnknownMember
	}
	return g, grant, err
}

// awaitStep runs a request that adds up to size bytes to a group, and waits for its reply. It stores
// the group only if the reply is not ready, so that a slow catalog delays no other member.
func awaitStep[T any](ctx context.Context, c *Coordinator, g *loadedGroup, size int, f func(*membership.Group, time.Time) (<-chan T, error)) (out T, _ error) {
	var reply <-chan T
	if err := g.with(func(m *membership.Group, now time.Time) (err error) {
		if err = c.reserve(g, int64(size)); err == nil {
			reply, err = f(m, now)
		}
		return err
	}); err != nil {
		return out, err
	}
	if len(reply) == 0 {
		c.saveGroup(ctx, g)
	}
	select {
	case out = <-reply:
		wakeup.Yield(ctx)
		return out, nil
	case <-ctx.Done():
		return out, context.Cause(ctx)
	}
}

// JoinGroup waits until the group's next generation begins. A new member creates the group if
// necessary. The group keeps the request's slices.
func (s *Session) JoinGroup(ctx context.Context, name string, j membership.Join) (out membership.Joined, _ error) {
	invalid := j.Check()
	if errors.Is(invalid, membership.ErrProtocol) { // as in Kafka, only a group reports that
		invalid = nil
	}
	g, grant, err := s.openAsMember(ctx, name, j.MemberID == "" && invalid == nil)
	if errors.Is(err, membership.ErrUnknownMember) {
		err = cmp.Or(invalid, err)
	}
	if err == nil && !g.is((*membership.Group).Classic) {
		err = s.refreshCluster(ctx, false)
	}
	if err != nil {
		return out, err
	}
	out, err = awaitStep(ctx, s.Coordinator, g, j.Size(), func(m *membership.Group, now time.Time) (<-chan membership.Joined, error) {
		if grant.StreamLimits() != nil && s.hidesMembers(grant, m.Snapshot(), j.MemberID) {
			return nil, refuseMembers(grant)
		}
		m.SetCluster(s.cluster())
		return m.Join(now, j), nil
	})
	return out, cmp.Or(err, out.Err)
}

// SyncGroup waits for a member's assignment. The group keeps the request's slices.
func (s *Session) SyncGroup(ctx context.Context, name string, req membership.Sync) (out membership.Synced, _ error) {
	g, _, err := s.openAsMember(ctx, name, false)
	if err != nil {
		return out, err
	}
	size := 0
	for _, assignment := range req.Assignments {
		size += len(assignment)
	}
	out, err = awaitStep(ctx, s.Coordinator, g, size, func(m *membership.Group, now time.Time) (<-chan membership.Synced, error) {
		return m.Sync(now, req), nil
	})
	return out, cmp.Or(err, out.Err)
}

// heartbeatPatience limits how long a heartbeat waits for the catalog.
const heartbeatPatience = time.Second

// heartbeatTrips allows for one query of a slow catalog. More could outlast the member's session.
const heartbeatTrips = 4

// Heartbeat extends a member's session. It makes no catalog request once the group is loaded,
// unless one of its topics was created again.
func (s *Session) Heartbeat(ctx context.Context, name string, id membership.Identity, generation int32) error {
	g, _, err := s.openAsMember(ctx, name, false)
	if err != nil {
		return err
	}
	watching, cancel := context.WithTimeout(ctx, heartbeatPatience+s.broker.Delays().Trips(heartbeatTrips))
	defer cancel()
	_ = s.watchTopics(watching, g) // the next heartbeat tries again, and a commit checks for itself
	return g.with(func(m *membership.Group, now time.Time) error { return m.Heartbeat(now, id, generation) })
}

// LeaveGroup removes members, and returns an error or nil for each.
func (s *Session) LeaveGroup(ctx context.Context, name string, members []membership.Identity) ([]error, error) {
	if len(members) > membership.MaxMembers {
		return nil, fmt.Errorf("%w: name at most %d members", broker.ErrInvalid, membership.MaxMembers)
	}
	g, grant, err := s.openAsMember(ctx, name, false)
	results := slices.Repeat([]error{err}, len(members))
	if errors.Is(err, membership.ErrUnknownMember) {
		return results, nil
	} else if err != nil {
		return nil, err
	}
	byInstance := slices.ContainsFunc(members, func(id membership.Identity) bool { return id.MemberID == "" })
	err = g.with(func(m *membership.Group, now time.Time) error {
		if byInstance && s.hidesMembers(grant, m.Snapshot(), "") {
			return refuseMembers(grant)
		}
		results = m.Leave(now, members...)
		return nil
	})
	s.saveGroup(ctx, g)
	return results, err
}

// DescribeGroup returns a group's members. A group that does not exist is membership.Dead.
func (s *Session) DescribeGroup(ctx context.Context, name string) (out membership.Snapshot, _ error) {
	grant, err := s.checkCoordinator(ctx, toDescribe, name)
	if err != nil {
		return out, err
	}
	return s.describe(ctx, grant, name)
}

// DescribeAssignments is DescribeGroup for a response that names the assigned topics of the consumer
// protocol. As in Kafka, a principal must be allowed to describe all of them.
func (s *Session) DescribeAssignments(ctx context.Context, name string) (membership.Snapshot, error) {
	out, err := s.DescribeGroup(ctx, name)
	if err != nil || !s.caller.IsPrincipal() {
		return out, err
	}
	listed := s.topics.LastDirectory()
	for _, m := range out.Members {
		for _, t := range m.Held().Union(m.Target).ByTopic() {
			assigned, err := listed.Name([16]byte(t.Topic))
			if err != nil { // it was deleted
				continue
			}
			if err := s.caller.Allow(acl.Describe, acl.Resource{Type: acl.Topic, Name: assigned}); err != nil {
				return membership.Snapshot{}, err
			}
		}
	}
	return out, nil
}

func (s *Session) describe(ctx context.Context, grant broker.Grant, name string) (out membership.Snapshot, err error) {
	out, loaded := s.loadedSnapshot(name)
	if !loaded {
		var h groupHead
		if h, err = s.readHead(ctx, name); err == nil {
			var stored storedMembers
			stored, err = s.readMembers(ctx, &h)
			out = membership.New(time.Now(), stored.Snapshot, nil).Snapshot()
		}
	}
	if err == nil && out.Plan != nil { // callers look up the IDs of its topics
		err = s.refreshCluster(ctx, false)
	}
	switch {
	case errors.Is(err, ErrNoGroup):
		return membership.Snapshot{State: membership.Dead}, nil
	case err == nil && s.hidesMembers(grant, out, ""):
		return membership.Snapshot{}, refuseMembers(grant)
	}
	return out, err
}

func (c *Coordinator) loadedSnapshot(name string) (s membership.Snapshot, ok bool) {
	if g := c.find(name); g != nil {
		s, err := g.snapshot()
		return s, err == nil
	}
	return s, false
}

// ListedGroup is one result of ListGroups.
type ListedGroup struct {
	Name, ProtocolType string
	State              membership.State
	Classic            bool // false under the consumer protocol
	Members            int
}

// listed also returns the members, if the group is loaded.
func (c *Coordinator) listed(h *groupHead) (ListedGroup, membership.Snapshot) {
	members, loaded := c.loadedSnapshot(h.name)
	if loaded {
		return ListedGroup{h.name, members.ProtocolType, members.State, members.Plan == nil, len(members.Members)}, members
	}
	stored := ListedGroup{h.name, h.ProtocolType, membership.Empty, h.AssignmentEpoch == 0, h.Members}
	if h.EmptySince.IsZero() {
		stored.State = membership.Stable
	}
	return stored, members
}

// ListGroups returns the groups that this process coordinates. Clients query every broker. A token
// that is limited to some streams sees the groups that have an offset in them, or consume only them.
// If shards is set, it selects shards of the session's epoch instead, whoever owns them.
func (s *Session) ListGroups(ctx context.Context, shards func(segment.Shard) bool) ([]ListedGroup, error) {
	if shards != nil {
		return s.listGroups(ctx, func(name string) bool { return shards(s.caller.ChainOf(name).Shard) })
	}
	return s.listGroups(ctx, func(name string) bool { return s.broker.StreamLog(name).Exists() })
}

func (s *Session) listGroups(ctx context.Context, wanted func(name string) bool) (out []ListedGroup, _ error) {
	grant, err := s.caller.Grant(toList)
	if err == nil && grant.StreamLimits() != nil {
		_, err = s.broker.TopicPrefix(ctx) // for VisibleTo
	}
	if err != nil {
		return nil, err
	}
	heads, _, err := s.groupHeads(ctx)
	var committed map[string]bool
	if err == nil && grant.StreamLimits() != nil {
		committed, err = s.groupsWithOffsets(ctx, grant)
	}
	if err != nil {
		return nil, err
	}
	for _, h := range heads {
		if !grant.Allows(broker.OnGroup(h.name)) || !wanted(h.name) {
			continue
		}
		listed, members := s.listed(&h)
		if grant.StreamLimits() != nil && !committed[h.name] && len(members.Members) < listed.Members {
			stored, err := s.readMembers(ctx, &h)
			if members = stored.Snapshot; err != nil {
				return nil, err
			}
		}
		if grant.StreamLimits() == nil || committed[h.name] || len(members.Members) > 0 && !s.hidesMembers(grant, members, "") {
			out = append(out, listed)
		}
	}
	return out, nil
}

// groupsWithOffsets returns the groups that have an offset in a topic of a token's streams.
func (c *Coordinator) groupsWithOffsets(ctx context.Context, grant broker.Grant) (map[string]bool, error) {
	names := map[string]bool{}
	return names, c.eachOffsets(ctx, topic.CommitKeys, "", func(l listedOffsets) (bool, error) {
		if c.topics.VisibleTo(grant, l.topic) {
			names[l.group] = true
		}
		return true, nil
	})
}

// DeleteGroup permanently deletes an empty group and its offsets. A limited token must cover every
// partition in which the group has one.
func (s *Session) DeleteGroup(ctx context.Context, name string) error {
	return s.deleteGroup(ctx, name, s.openGroup)
}

func (s *Session) deleteGroup(ctx context.Context, name string, open func(context.Context, string, bool) (*loadedGroup, error)) error {
	grant, err := s.checkGroup(toDelete, name)
	if err != nil {
		return err
	}
	resume := func(ctx context.Context) error {
		return journal.Resume(ctx, s.broker.State(), func(key string) bool { return key == groupKey(groupHeadsPrefix, name) })
	}
	g, err := open(ctx, name, false)
	if errors.Is(err, ErrNoGroup) { // after a failed attempt, a client takes this for success
		return cmp.Or(resume(ctx), err)
	}
	if err == nil && grant.StreamLimits() != nil {
		err = s.checkAllOffsets(ctx, grant, name)
	}
	if err != nil {
		return err
	}
	remove := func(ctx context.Context) error {
		if err := resume(ctx); err != nil {
			return err
		}
		return s.removeGroup(ctx, g, func(m *membership.Group) bool { return m.State() == membership.Empty })
	}
	event := broker.Outcome{Kind: "group-delete", Subject: name, Detail: "group and offsets deleted"}
	return s.caller.RecordChange(ctx, event, func(ctx context.Context) error { return journal.BatchResumable(ctx, remove) })
}
