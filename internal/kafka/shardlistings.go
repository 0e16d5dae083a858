package kafka

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

// Clients list groups, transactions and log directories by querying every broker, and some ignore a
// broker's error. All three are in the catalog, so on an entry connection a writer lists its broker's
// part whether or not it owns the shard.

// errResharded makes the client start again. A retry at the same brokers would miss the new ones.
var errResharded = errors.New("a reshard has changed the brokers; list them again")

// listedShards returns the filter for this broker's part of a listing. It is nil on a writer's own
// listeners, which list the shards that it owns.
func (c *call) listedShards(ctx context.Context) (listed func(segment.Shard) bool, _ error) {
	if c.conn.entry == nil {
		return listed, nil
	}
	epochs, err := c.session.Catalog().Topologies(ctx)
	if err != nil {
		return nil, err
	}
	// Other writers may already divide the items among another number of shards.
	openedLater := func(t catalog.Topology) bool {
		return t.Epoch > c.session.Epoch() && t.State != catalog.TopologyOpening
	}
	if slices.ContainsFunc(epochs, openedLater) {
		return nil, errResharded
	}
	return func(shard segment.Shard) bool { return listsShard(*c.conn.entry, shard) }, nil
}

// listsShard gives each shard to one broker. The last broker also lists the shards that have no port.
// The bootstrap port is not a broker, and lists everything.
func listsShard(v relay.View, shard segment.Shard) bool {
	return v.Shard == relay.Bootstrap || v.Shard == min(int(shard), v.Shards-1)
}

func (c *call) listedGroups(ctx context.Context) ([]groups.ListedGroup, error) {
	listed, err := c.listedShards(ctx)
	if err != nil {
		return nil, err
	}
	return c.groups().ListGroups(ctx, listed)
}

func (c *call) listedSizes(ctx context.Context, wanted func(topics.Partition) bool) ([]topics.PartitionSize, error) {
	listed, err := c.listedShards(ctx)
	if err != nil {
		return nil, err
	}
	return c.topics().Sizes(ctx, listed, wanted)
}
