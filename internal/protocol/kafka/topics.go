package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/topics"
)

// createTopics ignores the replication factor. It takes only the partition count from an assignment.
func (c *call) createTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	resp := kmsg.NewPtrCreateTopicsResponse()
	for _, t := range req.Topics {
		spec := topics.NewTopic{Name: t.Topic, Partitions: t.NumPartitions, Configs: map[string]string{}, DryRun: req.ValidateOnly}
		if len(t.ReplicaAssignment) > 0 {
			spec.Partitions = int32(len(t.ReplicaAssignment))
		}
		for _, config := range t.Configs {
			if config.Value != nil {
				spec.Configs[config.Name] = *config.Value
			}
		}
		created, err := c.topics().CreateTopic(ctx, spec)
		out := kmsg.NewCreateTopicsResponseTopic()
		out.Topic, out.ErrorCode, out.ErrorMessage = t.Topic, errorCode(err), errorMessage(err)
		out.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // Java's admin client throws on null
		if errors.Is(err, topics.ErrTopicDeleting) {
			out.ErrorCode = codeTopicAlreadyExists
		} else if err == nil {
			out.NumPartitions, out.ReplicationFactor = created.Partitions, 1
			for _, config := range created.Configs {
				out.Configs = append(out.Configs, kmsg.CreateTopicsResponseTopicConfig{Name: config.Name, Value: &config.Value, Source: int8(configSource(config))})
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (c *call) createPartitions(ctx context.Context, req *kmsg.CreatePartitionsRequest) *kmsg.CreatePartitionsResponse {
	resp := kmsg.NewPtrCreatePartitionsResponse()
	for _, t := range req.Topics {
		err := c.topics().AddPartitions(ctx, t.Topic, t.Count, req.ValidateOnly)
		resp.Topics = append(resp.Topics, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)})
	}
	return resp
}

func (c *call) deleteTopics(ctx context.Context, req *kmsg.DeleteTopicsRequest) *kmsg.DeleteTopicsResponse {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for i, err := range c.topics().DeleteTopics(ctx, req.TopicNames) {
		out := kmsg.DeleteTopicsResponseTopic{Topic: &req.TopicNames[i], ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
		if errors.Is(err, topics.ErrTopicDeleting) { // as in Kafka, the deletion continues
			out.ErrorCode = codeRequestTimedOut
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (c *call) deleteRecords(ctx context.Context, req *kmsg.DeleteRecordsRequest) *kmsg.DeleteRecordsResponse {
	resp := kmsg.NewPtrDeleteRecordsResponse()
	for _, t := range req.Topics {
		out := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			start, err := c.topics().DeleteRecords(ctx, topics.Partition{Topic: t.Topic, Index: p.Partition}, p.Offset)
			if err != nil {
				start = -1
			}
			code := c.conn.server.report(kmsg.DeleteRecords, t.Topic, errorCode(err), err)
			out.Partitions = append(out.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition, LowWatermark: start, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (c *call) topics() *topics.Session { return c.conn.server.stack.Topics.For(c.session) }
