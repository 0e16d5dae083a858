package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// cluster is the source or the target.
type cluster struct {
	*kafkaclient.Cluster

	// These are read once, before the comparison.
	id      string
	topics  map[string]kafkaclient.Topic
	offsets kafkaclient.GroupOffsets
}

// newCluster does not connect yet.
func newCluster(c config, name string, timeout time.Duration) (*cluster, error) {
	conn, err := c.connection(name)
	if err != nil {
		return nil, err
	}
	access, err := kafkaclient.NewCluster(name, conn, timeout, kgo.ClientID("verifycopy"),
		// Connect's offsets must go to the partitions that Java's producer chooses. Writing one twice is harmless.
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	return &cluster{Cluster: access}, err
}

// load reads the cluster's ID, topics and committed offsets.
func (c *cluster) load(ctx context.Context, groups filter) (err error) {
	if c.id, err = c.Connect(ctx); err != nil {
		return err
	}
	if c.topics, err = c.ListTopics(ctx); err != nil {
		return err
	}
	c.offsets, err = c.ReadOffsets(ctx, groups.matches)
	return err
}

// partition is the partitionLog of a real cluster.
type partition struct {
	id      kafkaclient.PartitionID
	cluster *cluster
}

func (p partition) offset(ctx context.Context, timestamp int64, isolation int8) (int64, error) {
	return p.cluster.Offset(ctx, p.id, timestamp, isolation)
}

func (p partition) fetch(ctx context.Context, offset int64) ([]*kgo.Record, int64, error) {
	records, next, err := p.cluster.Fetch(ctx, p.id, offset)
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		err = problem("records expired while they were compared; run this again")
	case errors.Is(err, kafkaclient.ErrEmptyResponse):
		err = problemf("%s returns nothing at offset %d; check its log, or write a record if compaction removed the last ones", p.cluster.Name, offset)
	}
	return records, next, err
}
