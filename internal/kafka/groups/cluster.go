package groups

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

// clusterCache is what all groups of a coordinator assign from.
type clusterCache struct {
	mu        sync.Mutex
	racks     []string // by shard
	directory *topics.Directory
	rules     <-chan struct{}     // identifies the ACLs without keeping them in memory
	cluster   *membership.Cluster // nil after the racks have changed
}

// cluster makes no query, and returns the same pointer until a topic, a rack or an ACL changes.
func (c *Coordinator) cluster() *membership.Cluster {
	v := &c.cached
	v.mu.Lock()
	defer v.mu.Unlock()
	d, rules := c.topics.LastDirectory(), c.broker.Directory().Changed()
	if v.cluster != nil && v.directory == d && v.rules == rules {
		return v.cluster
	}
	v.directory, v.rules = d, rules
	v.cluster = &membership.Cluster{ACLs: c.broker.Directory(), Topics: make(map[string]membership.Topic, len(d.ByName))}
	for name, t := range d.ByName {
		if !t.Deleting {
			v.cluster.Topics[name] = membership.Topic{ID: membership.TopicID(t.UUID()), Partitions: t.Partitions}
		}
	}
	if racks, prefix := v.racks, c.broker.PrefixCache().Get(); slices.ContainsFunc(racks, func(r string) bool { return r != "" }) {
		v.cluster.Placement = fmt.Sprint(racks)
		v.cluster.Rack = func(name string, index int32) string {
			return racks[segment.ShardOf(prefix.Stream(name, index), uint32(len(racks)))]
		}
	}
	return v.cluster
}

// refreshCluster makes cluster show every earlier change of a topic, and optionally of a leader.
func (c *Coordinator) refreshCluster(ctx context.Context, racks bool) error {
	if racks {
		c.refreshRacks(ctx)
	}
	for { // an older listing may have been cached meanwhile
		if d, err := c.topics.Directory(ctx); err != nil || d == c.topics.LastDirectory() {
			return err
		}
	}
}

// refreshRacks keeps the rack of a shard that has no leader, so that a restart moves no partitions.
func (c *Coordinator) refreshRacks(ctx context.Context) {
	e, v := c.broker.As(broker.Caller{}), &c.cached
	racks := make([]string, e.Shards())
	v.mu.Lock()
	copy(racks, v.racks)
	v.mu.Unlock()
	for shard := range racks {
		if at, err := c.topics.LeaderOf(ctx, segment.Chain{Epoch: e.Epoch(), Shard: segment.Shard(shard)}); err == nil {
			racks[shard] = at.Rack
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if !slices.Equal(racks, v.racks) {
		v.racks, v.cluster = racks, nil
	}
}
