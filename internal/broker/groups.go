package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/access"
	"github.com/strandline/strandline/internal/group"
	"github.com/strandline/strandline/internal/journal"
	"github.com/strandline/strandline/internal/wakeup"
)

// The error kinds of consumer groups, in addition to those of package group.
var (
	ErrNotCoordinator  = errors.New("this writer does not coordinate the group; find its coordinator again")
	ErrGroupName       = errors.New("invalid group name")
	ErrNoGroup         = errors.New("no such group")
	ErrGroupNotEmpty   = errors.New("the group has members; stop them first")
	ErrTooManyGroups   = errors.New("too many consumer groups")
	ErrGroupSubscribed = errors.New("the group's members consume the topic; stop them first")
	ErrOffsetMetadata  = errors.New("an offset's metadata is longer than 4096 bytes")
	ErrGroupUnreadable = errors.New("a group's offsets are unreadable")
	ErrCommitSize      = errors.New("the group's offsets do not fit the catalog; commit less metadata")
)

// maxGroupName keeps the keys of a group's records within catalog.MaxStateKey.
const maxGroupName = 512

// checkGroup applies the limits for cursor names to a group's name.
func (s *Session) checkGroup(scope, name string) (access.Rights, error) {
	r, err := s.Rights(scope)
	switch {
	case err != nil:
	case !r.Cursors.Has(name):
		err = s.refuseLimited(r, scope, fmt.Sprintf("it is limited to cursors and groups that start with %q; use such a name, or another token", []string(r.Cursors)))
	case name == "" || len(name) > maxGroupName:
		err = fmt.Errorf("%w: use 1 to %d bytes", ErrGroupName, maxGroupName)
	}
	return r, err
}

// FindCoordinator returns the listener of the owner of the shard that a group's name hashes to.
func (s *Session) FindCoordinator(ctx context.Context, name string) (Endpoint, error) {
	scope := access.View
	if _, err := s.Rights(scope); errors.Is(err, access.ErrForbidden) {
		scope = access.Admin // enough to delete groups
	}
	if _, err := s.checkGroup(scope, name); err != nil {
		return Endpoint{}, err
	}
	return s.LeaderOf(ctx, s.ChainOf(name))
}

// groupOfMember opens the group of a caller that claims to be a member.
func (s *Session) groupOfMember(ctx context.Context, name string) (*loadedGroup, error) {
	if _, err := s.checkGroup(access.Read, name); err != nil {
		return nil, err
	}
	g, err := s.openGroup(ctx, name, false)
	if errors.Is(err, ErrNoGroup) {
		err = group.ErrUnknownMember
	}
	return g, err
}

func awaitReply[T any](ctx context.Context, reply <-chan T) (out T, _ error) {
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
func (s *Session) JoinGroup(ctx context.Context, name string, j group.Join) (out group.Joined, err error) {
	var g *loadedGroup
	if j.MemberID != "" {
		g, err = s.groupOfMember(ctx, name)
	} else if _, err = s.checkGroup(access.Read, name); err == nil {
		if err = j.Check(); err == nil {
			g, err = s.openGroup(ctx, name, true)
		}
	}
	if err != nil {
		return out, err
	}
	var reply <-chan group.Joined
	err = s.step(ctx, g, func(m *group.Group, now time.Time) (err error) {
		if err = s.coordinator.reserve(g, int64(j.Size())); err == nil {
			reply = m.Join(now, j)
		}
		return err
	})
	if err == nil {
		out, err = awaitReply(ctx, reply)
	}
	return out, errors.Join(err, out.Err)
}

// SyncGroup waits for a member's assignment. The group keeps the request's slices.
func (s *Session) SyncGroup(ctx context.Context, name string, req group.Sync) (out group.Synced, err error) {
	g, err := s.groupOfMember(ctx, name)
	if err != nil {
		return out, err
	}
	var size int64
	for _, assignment := range req.Assignments {
		size += int64(len(assignment))
	}
	var reply <-chan group.Synced
	err = s.step(ctx, g, func(m *group.Group, now time.Time) (err error) {
		if err = s.coordinator.reserve(g, size); err == nil {
			reply = m.Sync(now, req)
		}
		return err
	})
	if err == nil {
		out, err = awaitReply(ctx, reply)
	}
	return out, errors.Join(err, out.Err)
}

// Heartbeat extends a member's session. It makes no catalog request once the group is loaded.
func (s *Session) Heartbeat(ctx context.Context, name string, id group.Identity, generation int32) error {
	g, err := s.groupOfMember(ctx, name)
	if err != nil {
		return err
	}
	return g.with(func(m *group.Group, now time.Time) error { return m.Heartbeat(now, id, generation) })
}

// LeaveGroup removes members, and returns an error or nil for each.
func (s *Session) LeaveGroup(ctx context.Context, name string, members []group.Identity) ([]error, error) {
	if len(members) > group.MaxMembers {
		return nil, fmt.Errorf("%w: name at most %d members", ErrInvalid, group.MaxMembers)
	}
	results := make([]error, len(members))
	g, err := s.groupOfMember(ctx, name)
	if errors.Is(err, group.ErrUnknownMember) {
		for i := range results {
			results[i] = err
		}
		return results, nil
	} else if err != nil {
		return nil, err
	}
	return results, s.step(ctx, g, func(m *group.Group, now time.Time) error {
		for i, id := range members {
			results[i] = m.Leave(now, id)
		}
		return nil
	})
}

// DescribeGroup returns a group's members. A group that does not exist is group.Dead.
func (s *Session) DescribeGroup(ctx context.Context, name string) (out group.Snapshot, _ error) {
	if _, err := s.checkGroup(access.View, name); err != nil {
		return out, err
	}
	if _, err := s.coordinates(ctx, name); err != nil {
		return out, err
	}
	if loaded, ok := s.loadedSnapshot(name); ok {
		return loaded, nil
	}
	h, err := s.readHead(ctx, name)
	if errors.Is(err, ErrNoGroup) {
		return group.Snapshot{State: group.Dead}, nil
	} else if err != nil {
		return out, err
	}
	return s.readMembers(ctx, &h)
}

func (b *Broker) loadedSnapshot(name string) (group.Snapshot, bool) {
	g := b.coordinator.find(name)
	if g == nil {
		return group.Snapshot{}, false
	}
	s, err := g.snapshot()
	return s, err == nil
}

// ListedGroup is one result of ListGroups.
type ListedGroup struct {
	Name, ProtocolType string
	State              group.State
}

// ListGroups returns the groups that this process coordinates. Clients query every broker.
func (s *Session) ListGroups(ctx context.Context) (out []ListedGroup, _ error) {
	r, err := s.Rights(access.View)
	if err != nil {
		return nil, err
	}
	heads, _, err := s.groupHeads(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range heads {
		if !r.Cursors.Has(h.name) || !s.streamLog(h.name).exists() {
			continue
		}
		listed := ListedGroup{h.name, h.ProtocolType, group.Empty}
		if loaded, ok := s.loadedSnapshot(h.name); ok {
			listed.ProtocolType, listed.State = loaded.ProtocolType, loaded.State
		} else if h.EmptySince.IsZero() {
			listed.State = group.Stable
		}
		out = append(out, listed)
	}
	return out, nil
}

// DeleteGroup permanently deletes an empty group and its offsets. A limited token must cover every
// partition in which the group has one.
func (s *Session) DeleteGroup(ctx context.Context, name string) error {
	r, err := s.checkGroup(access.Admin, name)
	if err != nil {
		return err
	}
	g, err := s.openGroup(ctx, name, false)
	if err == nil && r.Streams != nil {
		err = s.checkAllOffsets(ctx, r, name)
	}
	if err != nil {
		return err
	}
	err = journal.Batch(ctx, func(ctx context.Context) error {
		return s.removeGroup(ctx, g, func(m *group.Group) bool { return m.State() == group.Empty })
	})
	return s.record(ctx, event{eventGroupDelete, name, "group and offsets deleted"}, err)
}
