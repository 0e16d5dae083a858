package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type Topic struct {
	ID      [16]byte        // zero before Kafka 2.8
	Leaders map[int32]int32 // has every partition
}

func (c *Cluster) ListTopics(ctx context.Context) (topics map[string]Topic, err error) {
	err = c.Retry(ctx, "listing topics", func(ctx context.Context) error {
		topics, err = c.Metadata(ctx)
		return err
	})
	return topics, err
}

// Metadata describes the given topics, or all. Unlike kadm, it uses no cache.
func (c *Cluster) Metadata(ctx context.Context, only ...kmsg.MetadataRequestTopic) (map[string]Topic, error) {
	resp, err := (&kmsg.MetadataRequest{Topics: only}).RequestWith(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	topics := map[string]Topic{}
	for _, t := range resp.Topics {
		if t.IsInternal || t.Topic == nil {
			continue
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, fmt.Errorf("topic %s: %w", *t.Topic, err)
		}
		leaders := map[int32]int32{}
		for _, p := range t.Partitions {
			leaders[p.Partition] = p.Leader
		}
		topics[*t.Topic] = Topic{t.TopicID, leaders}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(c.known, topics)
	return topics, nil
}

func (c *Cluster) TopicConfigs(ctx context.Context, name string) (Properties, error) {
	configs := Properties{}
	return configs, c.Retry(ctx, "reading the configs of "+name, func(ctx context.Context) error {
		all, err := c.Admin.DescribeTopicConfigs(ctx, name)
		if err != nil {
			return err
		}
		described, err := all.On(name, nil)
		for _, config := range described.Configs {
			configs[config.Key] = config.MaybeValue()
		}
		return errors.Join(err, described.Err)
	})
}
