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
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/service/groups/membership"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/topic"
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

// checkGroup applies the limits for cursor names to a group's name.
func (s *Session) checkGroup(scope, name string) (access.Rights, error) {
	r, err := s.caller.Rights(scope)
	switch {
	case err != nil:
	case !r.Cursors.Has(name):
		err = s.caller.RefuseLimited(r, scope, fmt.Sprintf("it is limited to cursors and groups that start with %q; use such a name, or another token", []string(r.Cursors)))
	case len(name) > maxGroupName:
		err = fmt.Errorf("%w: use at most %d bytes", ErrGroupName, maxGroupName)
	}
	return r, err
}

// checkNamed is checkGroup without the empty name, which can have offsets but no members.
func (s *Session) checkNamed(scope, name string) (access.Rights, error) {
	r, err := s.checkGroup(scope, name)
	if err == nil && name == "" {
		err = fmt.Errorf("%w: set group.id", ErrGroupName)
	}
	return r, err
}

// checkCoordinator is checkGroup for a request that only the coordinator serves.
func (s *Session) checkCoordinator(ctx context.Context, scope, name string) (access.Rights, error) {
	r, err := s.checkGroup(scope, name)
	if err == nil {
		_, err = s.coordinates(ctx, name)
	}
	return r, err
}

// hidesMembers reports whether a group has a member, other than self, that consumes a topic outside
// a token's streams. As with cursors, the token must neither disturb nor see such consumers.
func (c *Coordinator) hidesMembers(r access.Rights, members membership.Snapshot, self string) bool {
	if r.Streams == nil {
		return false
	}
	members.Members = slices.DeleteFunc(slices.Clone(members.Members), func(m membership.Member) bool { return m.MemberID == self })
	consumed, _ := members.Subscriptions()
	return slices.ContainsFunc(slices.Collect(maps.Keys(consumed)), func(name string) bool { return !c.topics.VisibleTo(r, name) })
}

func (s *Session) refuseMembers(r access.Rights, scope string) error {
	return s.caller.RefuseLimited(r, scope, "the group's members consume topics outside its streams; use another group or token")
}

// FindCoordinator returns the listener of the owner of the shard that a group's name hashes to.
func (s *Session) FindCoordinator(ctx context.Context, name string) (topic.Endpoint, error) {
	scope := access.View
	if _, err := s.caller.Rights(scope); errors.Is(err, access.ErrForbidden) {
		scope = access.Admin // enough to delete groups
	}
	if _, err := s.checkGroup(scope, name); err != nil {
		return topic.Endpoint{}, err
	}
	return s.topics.LeaderOf(ctx, s.caller.ChainOf(name))
}

// openAsMember opens a group for a member, or for a new one if create is set.
func (s *Session) openAsMember(ctx context.Context, name string, create bool) (*loadedGroup, access.Rights, error) {
	r, err := s.checkNamed(access.Read, name)
	if err != nil {
		return nil, r, err
	}
	g, err := s.openGroup(ctx, name, create)
	if errors.Is(err, ErrNoGroup) {
		err = membership.ErrUnknownMember
	}
	return g, r, err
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
	g, r, err := s.openAsMember(ctx, name, j.MemberID == "" && invalid == nil)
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
		if r.Streams != nil && s.hidesMembers(r, m.Snapshot(), j.MemberID) {
			return nil, s.refuseMembers(r, access.Read)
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

// Heartbeat extends a member's session. It makes no catalog request once the group is loaded,
// unless one of its topics was created again.
func (s *Session) Heartbeat(ctx context.Context, name string, id membership.Identity, generation int32) error {
	g, _, err := s.openAsMember(ctx, name, false)
	if err != nil {
		return err
	}
	watching, cancel := context.WithTimeout(ctx, heartbeatPatience)
	defer cancel()
	_ = s.watchTopics(watching, g) // the next heartbeat tries again, and a commit checks for itself
	return g.with(func(m *membership.Group, now time.Time) error { return m.Heartbeat(now, id, generation) })
}

// LeaveGroup removes members, and returns an error or nil for each.
func (s *Session) LeaveGroup(ctx context.Context, name string, members []membership.Identity) ([]error, error) {
	if len(members) > membership.MaxMembers {
		return nil, fmt.Errorf("%w: name at most %d members", broker.ErrInvalid, membership.MaxMembers)
	}
	g, r, err := s.openAsMember(ctx, name, false)
	results := slices.Repeat([]error{err}, len(members))
	if errors.Is(err, membership.ErrUnknownMember) {
		return results, nil
	} else if err != nil {
		return nil, err
	}
	byInstance := slices.ContainsFunc(members, func(id membership.Identity) bool { return id.MemberID == "" })
	err = g.with(func(m *membership.Group, now time.Time) error {
		if byInstance && s.hidesMembers(r, m.Snapshot(), "") {
			return s.refuseMembers(r, access.Read)
		}
		results = m.Leave(now, members...)
		return nil
	})
	s.saveGroup(ctx, g)
	return results, err
}

// DescribeGroup returns a group's members. A group that does not exist is membership.Dead.
func (s *Session) DescribeGroup(ctx context.Context, name string) (out membership.Snapshot, _ error) {
	r, err := s.checkCoordinator(ctx, access.View, name)
	if err != nil {
		return out, err
	}
	return s.describe(ctx, r, name)
}

func (s *Session) describe(ctx context.Context, r access.Rights, name string) (out membership.Snapshot, err error) {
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
	case err == nil && s.hidesMembers(r, out, ""):
		return membership.Snapshot{}, s.refuseMembers(r, access.View)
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
func (s *Session) ListGroups(ctx context.Context) ([]ListedGroup, error) {
	return s.listGroups(ctx, func(name string) bool { return s.broker.StreamLog(name).Exists() })
}

func (s *Session) listGroups(ctx context.Context, wanted func(name string) bool) (out []ListedGroup, _ error) {
	r, err := s.caller.Rights(access.View)
	if err == nil && r.Streams != nil {
		_, err = s.broker.TopicPrefix(ctx) // for VisibleTo
	}
	if err != nil {
		return nil, err
	}
	heads, _, err := s.groupHeads(ctx)
	var committed map[string]bool
	if err == nil && r.Streams != nil {
		committed, err = s.groupsWithOffsets(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	for _, h := range heads {
		if !r.Cursors.Has(h.name) || !wanted(h.name) {
			continue
		}
		listed, members := s.listed(&h)
		if r.Streams != nil && !committed[h.name] && len(members.Members) < listed.Members {
			stored, err := s.readMembers(ctx, &h)
			if members = stored.Snapshot; err != nil {
				return nil, err
			}
		}
		if r.Streams == nil || committed[h.name] || len(members.Members) > 0 && !s.hidesMembers(r, members, "") {
			out = append(out, listed)
		}
	}
	return out, nil
}

// groupsWithOffsets returns the groups that have an offset in a topic of a token's streams.
func (c *Coordinator) groupsWithOffsets(ctx context.Context, r access.Rights) (map[string]bool, error) {
	names := map[string]bool{}
	return names, c.eachOffsets(ctx, topic.CommitKeys, "", func(l listedOffsets) (bool, error) {
		if c.topics.VisibleTo(r, l.topic) {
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
	r, err := s.checkGroup(access.Admin, name)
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
	if err == nil && r.Streams != nil {
		err = s.checkAllOffsets(ctx, r, name)
	}
	if err != nil {
		return err
	}
	err = journal.Batch(ctx, func(ctx context.Context) error {
		if err := resume(ctx); err != nil {
			return err
		}
		return s.removeGroup(journal.Resumable(ctx), g, func(m *membership.Group) bool { return m.State() == membership.Empty })
	})
	return s.caller.RecordEvent(ctx, "group-delete", name, "group and offsets deleted", err)
}
