package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type topic struct {
	id      [16]byte        // zero before Kafka 2.8
	leaders map[int32]int32 // has every partition
}

// reportedConfigs decide which records a topic accepts and keeps.
var reportedConfigs = []string{"cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes", "message.timestamp.type"}

func (c *cluster) listTopics(ctx context.Context) (topics map[string]topic, err error) {
	err = c.retry(ctx, "listing topics", func(ctx context.Context) error {
		topics, err = c.metadata(ctx)
		return err
	})
	return topics, err
}

// metadata describes the given topics, or all. Unlike kadm, it uses no cache.
func (c *cluster) metadata(ctx context.Context, only ...kmsg.MetadataRequestTopic) (map[string]topic, error) {
	resp, err := (&kmsg.MetadataRequest{Topics: only}).RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	topics := map[string]topic{}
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
		topics[*t.Topic] = topic{t.TopicID, leaders}
	}
	return topics, nil
}

func (c *cluster) topicConfigs(ctx context.Context, name string) (settings, error) {
	configs := settings{}
	return configs, c.retry(ctx, "reading the configs of "+name, func(ctx context.Context) error {
		all, err := c.admin.DescribeTopicConfigs(ctx, name)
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
