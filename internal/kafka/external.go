package kafka

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

// ServeExternal is Serve for the listener whose clients get each writer's external address.
// Both listeners share TLS, tokens and all limits.
func (s *Server) ServeExternal(ctx context.Context, l net.Listener, drain time.Duration) error {
	return s.accept(ctx, s.closeWhileIsolated(l), drain, func(c *conn) {
		c.external = true
		c.serveDirect()
	})
}

// onListener returns a broker with its address for this connection, or topics.ErrNoLeader if it has none.
func (c *conn) onListener(b topic.Endpoint) (topic.Endpoint, error) {
	if !c.external {
		return b, nil
	}
	if at, ok := b.FromOutside(); ok {
		return at, nil
	}
	c.server.externalWarning.Do(func() {
		c.server.opts.Logger.Warn("external Kafka clients cannot use the partitions and groups of a writer; start it with --kafka-external", "broker", b.ID, "host", b.Host)
	})
	return topic.Endpoint{}, fmt.Errorf("%w: broker %d has no external listener; start it with --kafka-external", topics.ErrNoLeader, b.ID)
}

// coordinatorAt returns the broker at which this connection's client reaches a shard's owner.
func (c *conn) coordinatorAt(shard segment.Shard, owner topic.Endpoint) (topic.Endpoint, error) {
	if c.entry != nil {
		return c.shardBroker(shard, owner.Rack)
	}
	return c.onListener(owner)
}

// listenerMetadata omits the brokers that lack this connection's listener. Their partitions have
// no leader, so clients wait for one.
func (c *call) listenerMetadata(ctx context.Context, q topics.MetadataQuery) (topics.Metadata, error) {
	if c.conn.entry != nil {
		return c.shardMetadata(ctx, q)
	}
	m, err := c.topics().Metadata(ctx, q)
	if err != nil || !c.conn.external {
		return m, err
	}
	brokers, listed := m.Brokers, map[int32]bool{}
	m.Brokers = nil
	for _, b := range brokers {
		if at, err := c.conn.onListener(b); err == nil {
			m.Brokers, listed[at.ID] = append(m.Brokers, at), true
		}
	}
	for _, t := range m.Topics {
		for i, leader := range t.Leaders {
			if !listed[leader] {
				t.Leaders[i] = topics.NoLeader
			}
		}
	}
	return m, nil
}
