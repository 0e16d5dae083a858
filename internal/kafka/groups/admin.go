package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
)

// An operator's requests work on any process, so that they do not depend on a running coordinator.

// adminAttempts bounds the retries of a change that conflicts with another process.
const adminAttempts = 5

// AllGroups is ListGroups for every coordinator. The groups of other processes are as last stored.
func (s *Session) AllGroups(ctx context.Context) ([]ListedGroup, error) {
	return s.listGroups(ctx, func(string) bool { return true })
}

// InspectGroup is DescribeGroup on any process. A missing group is ErrNoGroup.
func (s *Session) InspectGroup(ctx context.Context, name string) (ListedGroup, membership.Snapshot, error) {
	grant, err := s.checkGroup(viewToken, name)
	if err == nil {
		_, err = s.broker.TopicPrefix(ctx) // for hidesMembers
	}
	if err != nil {
		return ListedGroup{}, membership.Snapshot{}, err
	}
	h, err := s.readHead(ctx, name)
	if err != nil {
		return ListedGroup{}, membership.Snapshot{}, err
	}
	listed, _ := s.listed(&h)
	members, err := s.describe(ctx, grant, name)
	return listed, members, err
}

// DropGroup is DeleteGroup on any process.
func (s *Session) DropGroup(ctx context.Context, name string) error {
	return retryConflicts(ctx, func() error { return s.deleteGroup(ctx, name, s.openEmpty) })
}

// retryConflicts repeats f while other processes change the group's head.
func retryConflicts(ctx context.Context, f func() error) error {
	headChanged := func(err error) bool { return errors.Is(err, ErrNotCoordinator) }
	err := statetable.RetryPolicy{Attempts: adminAttempts, On: headChanged}.Run(ctx, f)
	if !headChanged(err) {
		return err
	}
	return fmt.Errorf("%w: the group keeps changing; stop the clients that commit its offsets, and retry", broker.ErrBusy)
}

// openEmpty is openGroup for a change that needs a group without members. Any process but the
// coordinator gets a private copy. That cannot race with a join: a member gets its assignment only
// after a conditional write of the head, and so either that or the copy's write conflicts.
func (s *Session) openEmpty(ctx context.Context, name string, create bool) (*loadedGroup, error) {
	if err := s.caller.CheckChange(); err != nil {
		return nil, err
	}
	h, err := s.emptyHead(ctx, name, create)
	if err != nil {
		return nil, err
	}
	if s.find(name) != nil {
		return s.openGroup(ctx, name, create)
	}
	if h.version == 0 {
		err = s.admitGroup(name)
	} else if h.EmptySince.IsZero() { // it was unloaded before its last member's departure was stored
		err = ErrNotCoordinator
	}
	if err != nil {
		return nil, err
	}
	stored, err := s.readMembers(ctx, &h)
	if stored.Topics == nil {
		stored.Topics = map[string]usedTopic{}
	}
	return &loadedGroup{name: name, turn: make(chan struct{}, 1), head: h, used: stored.Topics, members: membership.New(time.Now(), stored.Snapshot, nil)}, err
}

// emptyHead returns the head of a group that has no members now. It writes nothing.
func (c *Coordinator) emptyHead(ctx context.Context, name string, create bool) (groupHead, error) {
	h, err := c.readHead(ctx, name)
	if create && errors.Is(err, ErrNoGroup) {
		return groupHead{name: name, EmptySince: time.Now()}, nil
	} else if err != nil {
		return h, err
	}
	if now, _ := c.listed(&h); now.State != membership.Empty {
		return h, fmt.Errorf("%w: it has %s; a crashed one remains until its session times out at a running writer", ErrGroupNotEmpty, printable.Count(now.Members, "member"))
	}
	return h, nil
}
