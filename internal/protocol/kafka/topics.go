package kafka

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/topics"
)

func (c *call) metadata(ctx context.Context, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	q := topics.MetadataQuery{
		All:    req.Topics == nil || req.Version == 0 && len(req.Topics) == 0,
		Create: req.Version < 4 || req.AllowAutoTopicCreation,
	}
	for _, t := range req.Topics {
		q.Topics = append(q.Topics, nullAsEmpty(t.Topic))
	}
	q.Topics = distinct(q.Topics, itself)
	resp := kmsg.NewPtrMetadataResponse()
	m, err := c.topics().Metadata(ctx, q)
	size := 0
	for _, t := range m.Topics {
		size += (1+len(t.Leaders))*listedBytes + len(t.Name)*listedCopies
	}
	if err == nil && size > smallResponseBytes { // m is a small fraction of that, so it can wait
		c.held, err = c.conn.server.memory.responses.reserve(ctx, int64(size))
	}
	if err != nil {
		// The response has no code for this, and an empty one would make the client forget every broker.
		c.conn.closeNow(&closeError{closedInternal, fmt.Errorf("list brokers and topics: %w", err)})
		return resp
	}
	deployment := c.conn.server.stack.Broker.Deployment()
	resp.ClusterID, resp.ControllerID = new(base64.RawURLEncoding.EncodeToString(deployment[:])), m.Controller
	for _, b := range m.Brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: b.ID, Host: b.Host, Port: b.Port})
	}
	resp.AuthorizedOperations = c.authorized(req.IncludeClusterAuthorizedOperations, clusterOperations, nil)
	for _, t := range m.Topics {
		out := kmsg.NewMetadataResponseTopic()
		out.AuthorizedOperations = c.authorized(req.IncludeTopicAuthorizedOperations, topicOperations, t.Err)
		out.Topic, out.ErrorCode = &t.Name, metadataCode(t.Err)
		for i, leader := range t.Leaders {
			p := kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: leader, LeaderEpoch: -1, ErrorCode: codeLeaderNotAvailable}
			if leader != topics.NoLeader {
				p.ErrorCode, p.Replicas = codeNone, []int32{leader}
				p.ISR = p.Replicas
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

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

var errOnlyTopicConfigs = refuse(codeInvalidRequest, "only topics have configs; set a writer's options with its flags")

// describeConfigs lists no configs for a broker, because admin tools fail on an error there.
func (c *call) describeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for _, r := range distinct(req.Resources, func(r kmsg.DescribeConfigsRequestResource) string { return r.ResourceType.String() + r.ResourceName }) {
		var t topics.Topic
		var err error
		if r.ResourceType == kmsg.ConfigResourceTypeTopic {
			t, err = c.topics().Topic(ctx, r.ResourceName)
		} else if r.ResourceType != kmsg.ConfigResourceTypeBroker {
			err = errOnlyTopicConfigs
		}
		out := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
		for _, config := range t.Configs {
			if len(r.ConfigNames) == 0 || slices.Contains(r.ConfigNames, config.Name) {
				out.Configs = append(out.Configs, kmsg.DescribeConfigsResponseResourceConfig{
					Name: config.Name, Value: &config.Value, IsDefault: config.Default, Source: configSource(config),
				})
			}
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func configSource(c topics.TopicConfig) kmsg.ConfigSource {
	if c.Default {
		return kmsg.ConfigSourceDefaultConfig
	}
	return kmsg.ConfigSourceDynamicTopicConfig
}

func (c *call) incrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, r := range req.Resources {
		changes, err := configChanges(r)
		if err == nil {
			err = c.topics().AlterTopic(ctx, r.ResourceName, changes, req.ValidateOnly)
		}
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: errorCode(err), ErrorMessage: errorMessage(err),
		})
	}
	return resp
}

func configChanges(r kmsg.IncrementalAlterConfigsRequestResource) (map[string]*string, error) {
	if r.ResourceType != kmsg.ConfigResourceTypeTopic {
		return nil, errOnlyTopicConfigs
	}
	changes := map[string]*string{}
	for _, config := range r.Configs {
		switch {
		case config.Op == kmsg.IncrementalAlterConfigOpSet && config.Value != nil:
			changes[config.Name] = config.Value
		case config.Op == kmsg.IncrementalAlterConfigOpDelete:
			changes[config.Name] = nil
		default:
			return nil, refuse(codeInvalidConfig, "config %q: set it to a value or delete it; append and subtract are not supported", config.Name)
		}
	}
	return changes, nil
}

func (c *call) topics() *topics.Session { return c.conn.server.stack.Topics.For(c.session) }
