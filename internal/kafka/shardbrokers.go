package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

// On an entry connection, shard N is broker N. The list of brokers changes only in a reshard: a shard
// without an owner stays in it, because the entry then serves that port itself.

// shard returns the shard whose port the client connected to, if any.
func (c *conn) shard() (_ segment.Shard, ok bool) {
	if c.entry == nil || c.entry.Shard == relay.Bootstrap {
		return 0, false
	}
	return segment.Shard(c.entry.Shard), true
}

// shardBroker returns the broker that clients see for a shard, or topics.ErrNoLeader if the shard has no port.
func (c *conn) shardBroker(shard segment.Shard, rack string) (topic.Endpoint, error) {
	if port, ok := c.entry.PortOf(int(shard)); ok {
		return topic.Endpoint{ID: int32(shard), Host: c.entry.Host, Port: port, Rack: rack}, nil
	}
	c.server.portWarning.Do(func() {
		c.server.opts.Logger.Warn("clients of the Kafka entry cannot use a shard that has no port; raise --kafka-entry-shards on every writer", "shard", shard, "shard_ports", c.entry.Shards)
	})
	return topic.Endpoint{}, fmt.Errorf("%w: shard %d has no entry port; raise --kafka-entry-shards on every writer", topics.ErrNoLeader, shard)
}

// shardMetadata is listenerMetadata for an entry connection.
func (c *call) shardMetadata(ctx context.Context, q topics.MetadataQuery) (topics.Metadata, error) {
	if shard, ok := c.conn.shard(); ok && !c.session.Owns(segment.Chain{Epoch: c.session.Epoch(), Shard: shard}) {
		q.Connected = time.Time{} // this connection would be closed before a wait for leaders ends
	}
	q.WithShards = true
	m, err := c.topics().Metadata(ctx, q)
	if err != nil {
		return m, err
	}
	return c.conn.withShardBrokers(m), nil
}

// withShardBrokers replaces the writers in m. A shard without a port is not listed, and its partitions have no leader.
func (c *conn) withShardBrokers(m topics.Metadata) topics.Metadata {
	m.Brokers = nil
	for shard, owner := range m.Owners {
		at, err := c.shardBroker(segment.Shard(shard), owner.Rack)
		if err != nil {
			break
		}
		m.Brokers = append(m.Brokers, at)
	}
	m.Controller = controllerShard(m.Owners[:len(m.Brokers)], m.Controller)
	for _, t := range m.Topics {
		for i, shard := range t.Shards {
			if int(shard) >= len(m.Brokers) {
				t.Leaders[i] = topics.NoLeader
			} else if t.Leaders[i] != topics.NoLeader {
				t.Leaders[i] = int32(shard)
			}
		}
	}
	return m
}

// controllerShard prefers a shard of this writer, because another owner may have died within its lease.
// Any broker serves the requests that clients send to the controller.
func controllerShard(owners []topic.Endpoint, self int32) int32 {
	var owned int32
	for shard, owner := range owners {
		if owner.ID == self {
			return int32(shard)
		}
		if owner.ID != topics.NoLeader {
			owned = int32(shard)
		}
	}
	return owned
}

// producerSession returns the session for a Produce request.
func (c *conn) producerSession(caller *broker.Session) *topics.Session {
	session := c.server.stack.Topics.For(caller)
	if shard, ok := c.shard(); ok {
		return session.ProducingTo(shard)
	}
	return session
}
