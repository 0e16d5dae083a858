package importer

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// layout is what Metadata reports about a topic. The zero value is a topic that does not exist.
type layout struct {
	id         [16]byte
	partitions int32
	factor     int16
	leaderless bool // some partition has no leader
}

func (l layout) exists() bool { return l.partitions > 0 }

const offsetsTopic = "__consumer_offsets"

// isKafkasOwn uses no prefix, because Debezium and MSK Connect also start names with two underscores.
func isKafkasOwn(name string) bool {
	return slices.Contains([]string{
		offsetsTopic, "__transaction_state", "__share_group_state", "__cluster_metadata", "__remote_log_metadata",
		"__amazon_msk_canary", "__amazon_msk_canary_state",
	}, name)
}

// topicNames lists all visible topics but Kafka's own, including those that have errors.
func (c *cluster) topicNames(ctx context.Context) (names []string, err error) {
	err = c.Retry(ctx, "listing topics", func(ctx context.Context) error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.Client)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			if !t.IsInternal && !isKafkasOwn(text(t.Topic)) {
				names = append(names, text(t.Topic))
			}
		}
		return nil
	})
	slices.Sort(names)
	return names, err
}

// layouts never creates a topic.
func (c *cluster) layouts(ctx context.Context, names []string) results[layout] {
	return batch[layout]{what: "describing the topic", send: func(ctx context.Context, page []string, out results[layout]) error {
		req := kmsg.NewPtrMetadataRequest()
		for _, name := range page {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(c.alias.inCluster(name))})
		}
		resp, err := req.RequestWith(ctx, c.Client)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			l := layout{id: t.TopicID, partitions: int32(len(t.Partitions))}
			for _, p := range t.Partitions {
				l.leaderless = l.leaderless || p.Leader < 0
				if factor := int16(len(p.Replicas)); l.factor == 0 || factor < l.factor { // a reassignment adds replicas
					l.factor = factor
				}
			}
			out.set(c.alias.inRun(text(t.Topic)), l, unlessAbsent(codeError(t.ErrorCode, nil)))
		}
		return nil
	}}.run(ctx, c, names)
}

func unlessAbsent(err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException) {
		return nil
	}
	return err
}

// configs returns nil for a topic that does not exist.
func (c *cluster) configs(ctx context.Context, names []string, only ...string) results[configs] {
	return batch[configs]{what: "reading the topic's configs", send: func(ctx context.Context, page []string, out results[configs]) error {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range page {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.alias.inCluster(name), ConfigNames: only})
		}
		resp, err := req.RequestWith(ctx, c.Client)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if r.ErrorCode != 0 {
				out.set(c.alias.inRun(r.ResourceName), nil, unlessAbsent(codeError(r.ErrorCode, r.ErrorMessage)))
				continue
			}
			found := configs{}
			for _, config := range r.Configs {
				found.add(config.Name, config.Value, config.Source)
			}
			out.set(c.alias.inRun(r.ResourceName), found, nil)
		}
		return nil
	}}.run(ctx, c, names)
}

// importState tells whether a topic exists, and how far its import is.
type importState struct {
	importwire.State
	exists     bool
	checkpoint importwire.Checkpoint
}

func (c *cluster) states(ctx context.Context, names []string) results[importState] {
	out := results[importState]{}
	for name, r := range c.configs(ctx, names, importwire.Config, importwire.CheckpointConfig) {
		state := importState{exists: r.value != nil}
		if value := r.value[importwire.Config].value; value != "" {
			state.State, r.err = importwire.ParseState(value)
		}
		if checkpoint, err := importwire.ParseCheckpoint(r.value[importwire.CheckpointConfig].value); err == nil {
			state.checkpoint = checkpoint // without one, everything is checked
		}
		out.set(name, state, r.err)
	}
	return out
}

// boundary selects an offset of a partition.
type boundary struct {
	timestamp int64
	isolation int8
}

var (
	logStart      = boundary{timestamp: -2}
	highWatermark = boundary{timestamp: -1}
	lastStable    = boundary{timestamp: -1, isolation: 1}
)

// offsets returns a boundary of each partition that the topics have in the source.
func (c *cluster) offsets(ctx context.Context, topics topicSet, at boundary) results[[]int64] {
	return batch[[]int64]{what: "reading the topic's offsets", send: func(ctx context.Context, page []string, out results[[]int64]) error {
		req := kmsg.NewPtrListOffsetsRequest()
		req.IsolationLevel = at.isolation
		found := map[string][]int64{}
		for _, name := range page {
			t := kmsg.ListOffsetsRequestTopic{Topic: c.alias.inCluster(name)}
			for index := range topics[name].source.partitions {
				p := kmsg.NewListOffsetsRequestTopicPartition()
				p.Partition, p.Timestamp = index, at.timestamp
				t.Partitions, found[name] = append(t.Partitions, p), append(found[name], -1)
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := req.RequestWith(ctx, c.Client)
		if resp == nil { // otherwise some leaders have responded
			return err
		}
		for _, t := range resp.Topics {
			t.Topic = c.alias.inRun(t.Topic)
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					out.set(t.Topic, nil, codeError(p.ErrorCode, nil))
				} else if p.Partition >= 0 && int(p.Partition) < len(found[t.Topic]) {
					found[t.Topic][p.Partition] = p.Offset
				}
			}
		}
		for name, offsets := range found {
			if !slices.Contains(offsets, -1) {
				out.set(name, offsets, nil)
			}
		}
		return err
	}}.run(ctx, c, sortedKeys(topics))
}
