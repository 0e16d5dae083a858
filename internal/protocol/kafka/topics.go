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

func (c *call) topics() *topics.Session { return c.conn.server.stack.Topics.For(c.session) }
