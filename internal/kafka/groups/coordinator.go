package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

const (
	// groupTick is the precision of session and rebalance timeouts.
	groupTick = 100 * time.Millisecond
	// groupSweepEvery is how often a coordinator looks for groups to delete.
	groupSweepEvery = 10 * time.Minute
	// DefaultRetention is how long a group with committed offsets is kept after it becomes empty.
	DefaultRetention = 7 * 24 * time.Hour
	// unloadAfter is how long a group without members or commits stays in memory.
	unloadAfter = 2 * commitRefresh
	// groupWriteTime limits a catalog write, which continues if its caller disconnects.
	groupWriteTime = 15 * time.Second
	// maxCoordinatorBytes limits the members of all groups in this process.
	maxCoordinatorBytes = 256 << 20
)

// Coordinator serves the groups of this process's shards. It is safe for concurrent use.
type Coordinator struct {
	broker *broker.Broker
	topics *topics.Service

	mu     sync.Mutex
	groups map[string]*loadedGroup
	bytes  atomic.Int64 // as of each group's last tick, plus what was added since

	admitted allowance // see admitGroup
	reserved [reserves]allowance

	retention atomic.Int64 // a time.Duration

	cached      clusterCache
	interrupted atomic.Bool // a group was unloaded whose members must still time out
	unjournaled atomic.Bool // a commit did not wait for the journal; see SaveOffsets
}

// New returns a coordinator, and makes each topic's deletion delete its offsets. Package stack calls it.
func New(b *broker.Broker, t *topics.Service) *Coordinator {
	c := &Coordinator{broker: b, topics: t, groups: map[string]*loadedGroup{}}
	c.SetRetention(math.MaxInt64)
	t.OnDelete(c.dropOffsets)
	return c
}

// SetRetention sets how long the offsets of an empty group are kept. Until then none expire, because a
// writer without a Kafka listener does not know what the others were configured with.
func (c *Coordinator) SetRetention(d time.Duration) { c.retention.Store(int64(d)) }

// Session is one request's view of the groups.
type Session struct {
	*Coordinator
	caller    *broker.Session
	positions positions // nil without a Client
}

// For returns a session with the caller and epoch of a broker session.
func (c *Coordinator) For(caller *broker.Session) *Session { return &Session{c, caller, nil} }

// loadedGroup is a group in one term of its shard. After any failed write it is unloaded, and the
// next request loads it again. That rewrites the head, so a write with an unknown outcome cannot
// take effect later.
type loadedGroup struct {
	name string
	log  broker.Log

	// turn is held for catalog access, and guards the next four. Heartbeats do not wait for it.
	turn        chan struct{}
	head        groupHead
	usedChanged bool // since a commit has stored used
	journaled   bool // no change of its offsets awaits journal.Resume
	saving      atomic.Bool

	mu       sync.Mutex
	members  *membership.Group // nil before it is loaded, and once it is unloaded
	unloaded bool
	bytes    int64
	used     map[string]usedTopic // by name; changing it needs the turn too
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
func (g *loadedGroup) with(f func(m *membership.Group, now time.Time) error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members == nil {
		return ErrNotCoordinator
	}
	return f(g.members, time.Now())
}

// is reports false if the group is not loaded.
func (g *loadedGroup) is(f func(*membership.Group) bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members != nil && f(g.members)
}

func (g *loadedGroup) snapshot() (s membership.Snapshot, err error) {
	err = g.with(func(m *membership.Group, _ time.Time) error {
		s = m.Snapshot()
		return nil
	})
	return s, err
}

// reserve counts memory that a request adds to the group. The group's lock is held.
func (c *Coordinator) reserve(g *loadedGroup, bytes int64) error {
	if bytes > 0 && c.bytes.Load()+bytes > maxCoordinatorBytes {
		return fmt.Errorf("%w: the members of this writer's groups use %d MiB; add shards and writers", broker.ErrBusy, maxCoordinatorBytes>>20)
	}
	g.bytes += bytes
	c.bytes.Add(bytes)
	return nil
}

func (c *Coordinator) unload(g *loadedGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups[g.name] == g {
		delete(c.groups, g.name)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members != nil {
		if g.members.Close(ErrNotCoordinator); !g.members.Idle() {
			c.interrupted.Store(true)
		}
	}
	c.bytes.Add(-g.bytes)
	g.members, g.unloaded, g.bytes = nil, true, 0
}

func (c *Coordinator) find(name string) *loadedGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.groups[name]
}

func (c *Coordinator) findOrAdd(name string, log broker.Log) *loadedGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups[name] == nil {
		c.groups[name] = &loadedGroup{name: name, log: log, turn: make(chan struct{}, 1), used: map[string]usedTopic{}}
	}
	return c.groups[name]
}

func (c *Coordinator) all() []*loadedGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.groups))
}

// coordinates returns the log of the group's shard, if this process serves it. That needs no SQL
// while the writer's own heartbeats succeed.
func (c *Coordinator) coordinates(ctx context.Context, name string) (log broker.Log, err error) {
	if log = c.broker.StreamLog(name); !log.Exists() {
		err = ErrNotCoordinator
	} else if _, _, err = log.Span(ctx); chainread.Moved(err) || chainread.LogStopped(err) {
		err = ErrNotCoordinator
	}
	// Sessions must not expire while heartbeats are refused.
	if g := c.find(name); g != nil && ctx.Err() == nil && (err != nil || g.log != log) {
		c.unload(g)
	}
	return log, err
}

// openGroup returns a loaded group. The error is ErrNoGroup if there is none, unless create is set.
func (c *Coordinator) openGroup(ctx context.Context, name string, create bool) (*loadedGroup, error) {
	for {
		log, err := c.coordinates(ctx, name)
		if err != nil {
			return nil, err
		}
		g := c.findOrAdd(name, log)
		if g.with(func(*membership.Group, time.Time) error { return nil }) == nil {
			return g, nil
		}
		if done, err := c.loadOnce(ctx, g, create); done {
			return g, err
		}
	}
}

// loadOnce reports false if another request has unloaded g meanwhile.
func (c *Coordinator) loadOnce(ctx context.Context, g *loadedGroup, create bool) (done bool, _ error) {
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
	members, err := c.claimGroup(ctx, g, create)
	if err != nil {
		c.unload(g)
		return true, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.unloaded {
		g.members = members
	}
	return !g.unloaded, nil
}

// saveGroup stores changed members, unless another goroutine is doing so. A failure unloads the group,
// which sends its waiting members to look for the coordinator again.
func (c *Coordinator) saveGroup(ctx context.Context, g *loadedGroup) {
	if !g.is((*membership.Group).Unsaved) || !g.saving.CompareAndSwap(false, true) {
		return // the next tick stores any later change
	}
	defer g.saving.Store(false)
	release, err := g.takeTurn(ctx)
	if err != nil {
		return
	}
	defer release()
	var s membership.Snapshot // has no state unless there is something to store
	var assigned []string
	_ = g.with(func(m *membership.Group, _ time.Time) error {
		if m.Unsaved() {
			s, assigned = m.Snapshot(), m.AssignedTopics()
		}
		return nil
	})
	if s.State == "" {
		return
	}
	if err := c.refreshTopics(ctx, g, assigned); err != nil {
		if ctx.Err() == nil {
			c.unload(g)
		}
		return
	}
	// An evicted member must not be stored with the new topic's ID. A plan has its own IDs.
	if now, err := g.snapshot(); err != nil || s.Plan == nil && (now.State != s.State || now.Generation != s.Generation) {
		return
	}
	before := g.head.Generation
	if c.writeMembers(ctx, g, &s) != nil {
		return
	}
	if s.Plan == nil || s.Generation != before {
		c.broker.Options().Logger.InfoContext(ctx, "stored the members of a consumer group", "group", g.name, "generation", s.Generation, "members", len(s.Members))
	}
	_ = g.with(func(m *membership.Group, now time.Time) error {
		m.Saved(now, s)
		return nil
	})
}

// Run applies the groups' timeouts and deletes expired groups, until ctx ends.
func (c *Coordinator) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { c.watchShards(wakeup.Of(ctx).Start(ctx, "shards")) })
	running.Go(func() {
		poll := wakeup.Poll{
			Every:   groupSweepEvery,
			Logger:  c.broker.Options().Logger,
			Warning: "could not delete expired consumer groups; retrying later",
		}
		poll.Run(ctx, c.sweepGroups)
	})
	wakeup.Poll{Every: max(groupTick, c.broker.Options().MinPoll)}.Repeat(ctx, func() {
		// Members cannot reach an isolated writer, so their sessions must not expire there.
		isolated := c.broker.Options().Serving.Err() != nil
		for _, g := range c.all() {
			if isolated || c.broker.StreamLog(g.name) != g.log {
				c.unload(g)
			} else if c.tickGroup(ctx, g) && !g.saving.Load() {
				running.Go(func() { c.saveGroup(ctx, g) })
			}
		}
	})
	running.Wait()
	for _, g := range c.all() {
		c.unload(g)
	}
}

func (c *Coordinator) tickGroup(ctx context.Context, g *loadedGroup) (unsaved bool) {
	var expired []membership.Identity
	_ = g.with(func(m *membership.Group, now time.Time) error {
		expired, unsaved = m.Tick(now), m.Unsaved()
		bytes := int64(m.Size())
		c.bytes.Add(bytes - g.bytes)
		g.bytes = bytes
		return nil
	})
	for _, id := range expired {
		c.broker.Options().Logger.InfoContext(ctx, "a member of a consumer group timed out", "group", g.name, "member", id.MemberID)
	}
	return unsaved
}

// sweepGroups deletes this coordinator's expired groups. It also loads those that were stored with
// members, so that members that never return time out.
func (c *Coordinator) sweepGroups(ctx context.Context) error {
	idle := slices.DeleteFunc(c.all(), func(g *loadedGroup) bool { return !g.is((*membership.Group).Idle) })
	heads, now, err := c.groupHeads(ctx)
	if err != nil {
		return err
	}
	for _, g := range idle {
		_, stored := slices.BinarySearchFunc(heads, g.name, func(h groupHead, name string) int { return strings.Compare(h.name, name) })
		if !stored { // another process has deleted it
			c.unload(g)
		}
	}
	if own := time.Now(); own.Before(now) { // one clock that is ahead deletes nothing
		now = own
	}
	retention := time.Duration(c.retention.Load())
	return journal.BatchRepeatable(ctx, func(ctx context.Context) (failures error) {
		for _, h := range heads {
			if g := c.find(h.name); g != nil && !h.EmptySince.IsZero() && now.Sub(h.EmptySince) > unloadAfter && g.is((*membership.Group).Idle) {
				c.unload(g)
			}
			if !c.broker.StreamLog(h.name).Exists() || !h.EmptySince.IsZero() && !h.expired(now, retention) {
				continue
			}
			g, err := c.openGroup(ctx, h.name, false)
			if err == nil && h.expired(now, retention) {
				err = c.removeGroup(ctx, g, func(m *membership.Group) bool { return m.Idle() && g.head.expired(now, retention) })
				if err == nil {
					c.broker.Options().Logger.InfoContext(ctx, "deleted an expired consumer group", "group", h.name, "empty_since", h.EmptySince)
				}
			}
			if !chainread.IsAny(err, ErrNoGroup, ErrNotCoordinator, ErrGroupNotEmpty) {
				failures = errors.Join(failures, err)
			}
		}
		return failures
	})
}
