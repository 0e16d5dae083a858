package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/service/group"
	"github.com/strandline/strandline/internal/state/journal"
)

const (
	// groupTick is the precision of session and rebalance timeouts.
	groupTick = 100 * time.Millisecond
	// groupSweepEvery is how often a coordinator looks for groups to delete.
	groupSweepEvery = 10 * time.Minute
	// groupRetention is how long a group with committed offsets is kept after it becomes empty.
	groupRetention = 7 * 24 * time.Hour
	// groupWriteTime limits a catalog write, which continues if its caller disconnects.
	groupWriteTime = 15 * time.Second
	// maxCoordinatorBytes limits the members of all groups in this process.
	maxCoordinatorBytes = 256 << 20
)

// coordinator has the groups that this process has loaded.
type coordinator struct {
	mu     sync.Mutex
	groups map[string]*loadedGroup
	bytes  atomic.Int64 // as of each group's last tick, plus what was added since
}

// loadedGroup is a group in one term of its shard. After any failed write it is unloaded, and the
// next request loads it again. That rewrites the head, so a write with an unknown outcome cannot
// take effect later.
type loadedGroup struct {
	name string
	log  localLog

	// turn is held for catalog access, and guards head. Heartbeats do not wait for it.
	turn   chan struct{}
	head   groupHead
	saving atomic.Bool

	mu       sync.Mutex
	members  *group.Group // nil before it is loaded, and once it is unloaded
	unloaded bool
	bytes    int64
}

func (g *loadedGroup) takeTurn(ctx context.Context) (release func(), _ error) {
	select {
	case g.turn <- struct{}{}:
		wakeup.Yield(ctx)
		return func() { <-g.turn }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// with calls f with the state machine, unless the group is not loaded.
func (g *loadedGroup) with(f func(m *group.Group, now time.Time) error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members == nil {
		return ErrNotCoordinator
	}
	return f(g.members, time.Now())
}

func (g *loadedGroup) snapshot() (s group.Snapshot, err error) {
	err = g.with(func(m *group.Group, _ time.Time) error {
		s = m.Snapshot()
		return nil
	})
	return s, err
}

// reserve counts memory that a request adds to the group. The group's lock is held.
func (c *coordinator) reserve(g *loadedGroup, bytes int64) error {
	if c.bytes.Load()+bytes > maxCoordinatorBytes {
		return fmt.Errorf("%w: the members of this writer's groups use %d MiB; add shards and writers", ErrBusy, maxCoordinatorBytes>>20)
	}
	g.bytes += bytes
	c.bytes.Add(bytes)
	return nil
}

func (c *coordinator) unload(g *loadedGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups[g.name] == g {
		delete(c.groups, g.name)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members != nil {
		g.members.Close(ErrNotCoordinator)
	}
	c.bytes.Add(-g.bytes)
	g.members, g.unloaded, g.bytes = nil, true, 0
}

func (c *coordinator) find(name string) *loadedGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.groups[name]
}

func (c *coordinator) findOrAdd(name string, log localLog) *loadedGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups == nil {
		c.groups = map[string]*loadedGroup{}
	}
	if c.groups[name] == nil {
		c.groups[name] = &loadedGroup{name: name, log: log, turn: make(chan struct{}, 1)}
	}
	return c.groups[name]
}

func (c *coordinator) all() []*loadedGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.groups))
}

// coordinates returns the log of the group's shard, if this process serves it. That needs no SQL
// while the writer's own heartbeats succeed.
func (b *Broker) coordinates(ctx context.Context, name string) (log localLog, err error) {
	if log = b.streamLog(name); !log.exists() {
		err = ErrNotCoordinator
	} else if _, _, err = log.span(ctx); Moved(err) || LogStopped(err) {
		err = ErrNotCoordinator
	}
	// Sessions must not expire while heartbeats are refused.
	if g := b.coordinator.find(name); g != nil && ctx.Err() == nil && (err != nil || g.log != log) {
		b.coordinator.unload(g)
	}
	return log, err
}

// openGroup returns a loaded group. The error is ErrNoGroup if there is none, unless create is set.
func (b *Broker) openGroup(ctx context.Context, name string, create bool) (*loadedGroup, error) {
	for {
		log, err := b.coordinates(ctx, name)
		if err != nil {
			return nil, err
		}
		g := b.coordinator.findOrAdd(name, log)
		if g.with(func(*group.Group, time.Time) error { return nil }) == nil {
			return g, nil
		}
		if done, err := b.loadOnce(ctx, g, create); done {
			return g, err
		}
	}
}

// loadOnce reports false if another request has unloaded g meanwhile.
func (b *Broker) loadOnce(ctx context.Context, g *loadedGroup, create bool) (done bool, _ error) {
	release, err := g.takeTurn(ctx)
	if err != nil {
		return true, err
	}
	defer release()
	g.mu.Lock()
	loaded, unloaded := g.members != nil, g.unloaded
	g.mu.Unlock()
	if loaded || unloaded {
		return loaded, nil
	}
	members, err := b.claimGroup(ctx, g, create)
	if err != nil {
		b.coordinator.unload(g)
		return true, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.unloaded {
		g.members = members
	}
	return !g.unloaded, nil
}

// step runs a request in the state machine, and then stores the members if it requires that.
func (b *Broker) step(ctx context.Context, g *loadedGroup, f func(*group.Group, time.Time) error) error {
	unsaved := false
	err := g.with(func(m *group.Group, now time.Time) error {
		defer func() { unsaved = m.Unsaved() }()
		return f(m, now)
	})
	if unsaved {
		b.saveGroup(ctx, g)
	}
	return err
}

// saveGroup stores the members, unless another goroutine is doing so. A failure unloads the group,
// which sends its waiting members to look for the coordinator again.
func (b *Broker) saveGroup(ctx context.Context, g *loadedGroup) {
	if !g.saving.CompareAndSwap(false, true) {
		return // the next tick stores any later change
	}
	defer g.saving.Store(false)
	release, err := g.takeTurn(ctx)
	if err != nil {
		return
	}
	defer release()
	var s group.Snapshot // has no state unless there is something to store
	_ = g.with(func(m *group.Group, _ time.Time) error {
		if m.Unsaved() {
			s = m.Snapshot()
		}
		return nil
	})
	if s.State == "" || b.writeMembers(ctx, g, &s) != nil {
		return
	}
	b.opts.Logger.InfoContext(ctx, "stored the members of a consumer group", "group", g.name, "generation", s.Generation, "members", len(s.Members))
	_ = g.with(func(m *group.Group, now time.Time) error {
		m.Saved(now, s)
		return nil
	})
}

// runGroups applies the groups' timeouts and deletes expired groups, until ctx ends.
func (b *Broker) runGroups(ctx context.Context) {
	for b.topics.listener.Load() == nil {
		if sleep(ctx, topicsPoll) != nil {
			return
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		for sleep(ctx, groupSweepEvery) == nil {
			if err := b.sweepGroups(ctx); err != nil && ctx.Err() == nil {
				b.opts.Logger.WarnContext(ctx, "could not delete expired consumer groups; retrying later", "err", err)
			}
		}
	})
	for sleep(ctx, groupTick) == nil {
		for _, g := range b.coordinator.all() {
			if b.streamLog(g.name) != g.log {
				b.coordinator.unload(g)
			} else if b.tickGroup(ctx, g) && !g.saving.Load() {
				running.Go(func() { b.saveGroup(ctx, g) })
			}
		}
	}
	running.Wait()
	for _, g := range b.coordinator.all() {
		b.coordinator.unload(g)
	}
}

func (b *Broker) tickGroup(ctx context.Context, g *loadedGroup) (unsaved bool) {
	var expired []group.Identity
	_ = g.with(func(m *group.Group, now time.Time) error {
		expired, unsaved = m.Tick(now), m.Unsaved()
		bytes := int64(m.Size())
		b.coordinator.bytes.Add(bytes - g.bytes)
		g.bytes = bytes
		return nil
	})
	for _, id := range expired {
		b.opts.Logger.InfoContext(ctx, "a member of a consumer group timed out", "group", g.name, "member", id.MemberID)
	}
	return unsaved
}

// sweepGroups deletes this coordinator's expired groups. It also loads those that were stored with
// members, so that members that never return time out.
func (b *Broker) sweepGroups(ctx context.Context) error {
	heads, now, err := b.groupHeads(ctx)
	if err != nil {
		return err
	}
	if own := time.Now(); own.Before(now) { // one clock that is ahead deletes nothing
		now = own
	}
	return journal.BatchRepeatable(ctx, func(ctx context.Context) (failures error) {
		for _, h := range heads {
			if !b.streamLog(h.name).exists() || !h.EmptySince.IsZero() && !h.expired(now) {
				continue
			}
			g, err := b.openGroup(ctx, h.name, false)
			if err == nil && h.expired(now) {
				err = b.removeGroup(ctx, g, func(m *group.Group) bool { return m.Idle() && g.head.expired(now) })
				if err == nil {
					b.opts.Logger.InfoContext(ctx, "deleted an expired consumer group", "group", h.name, "empty_since", h.EmptySince)
				}
			}
			if !isAny(err, ErrNoGroup, ErrNotCoordinator, ErrGroupNotEmpty) {
				failures = errors.Join(failures, err)
			}
		}
		return failures
	})
}
