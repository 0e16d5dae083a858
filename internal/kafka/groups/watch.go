package groups

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/segment"
)

const (
	// watchEvery is how soon a coordinator loads the groups of a shard that it has taken.
	watchEvery = time.Second
	// racksEvery is how soon assignments follow a leader into another rack.
	racksEvery = 30 * time.Second
)

// watchShards follows the changes of ownership. Without one, only groups that use racks cause queries.
func (c *Coordinator) watchShards(ctx context.Context) {
	var resumed []broker.Log
	var racksRead time.Time
	wakeup.Poll{Every: max(watchEvery, c.broker.Options().MinPoll)}.Repeat(ctx, func() {
		if !c.topics.Enabled() { // members could not reach this writer
			return
		}
		if owned := c.ownedLogs(); c.interrupted.Swap(false) || !slices.Equal(owned, resumed) {
			if resumed = owned; len(owned) > 0 && !c.resumeGroups(ctx) {
				c.interrupted.Store(true)
			}
		}
		if time.Since(racksRead) >= racksEvery && slices.ContainsFunc(c.all(), func(g *loadedGroup) bool { return g.is((*membership.Group).UsesRacks) }) {
			c.refreshRacks(ctx)
			racksRead = time.Now()
		}
	})
}

func (c *Coordinator) ownedLogs() (logs []broker.Log) {
	e := c.broker.As(broker.Caller{})
	for shard := range segment.Shard(e.Shards()) {
		if log := c.broker.LogOf(segment.Chain{Epoch: e.Epoch(), Shard: shard}); log.Exists() {
			logs = append(logs, log)
		}
	}
	return logs
}

// resumeGroups loads the groups that were stored with members, so that dead members time out. The
// sweep reports lasting failures.
func (c *Coordinator) resumeGroups(ctx context.Context) (done bool) {
	heads, _, err := c.groupHeads(ctx)
	done = err == nil
	for _, h := range heads {
		if h.EmptySince.IsZero() && c.broker.StreamLog(h.name).Exists() {
			_, err := c.openGroup(ctx, h.name, false)
			done = done && (err == nil || errors.Is(err, ErrNoGroup))
		}
	}
	return done
}
