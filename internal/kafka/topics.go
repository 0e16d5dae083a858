package kafka

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// refuseRepeats returns an error for each name that occurs more than once, and nil for the others.
func refuseRepeats[T any](items []T, name func(T) string) map[string]error {
	errs := map[string]error{}
	for _, item := range items {
		if err, seen := errs[name(item)]; !seen {
			errs[name(item)] = nil
		} else if err == nil {
			errs[name(item)] = refuse(codeInvalidRequest, "the request names %.200q more than once; remove the repeats", name(item))
		}
	}
	return errs
}

func (c *call) createTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	name := func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic }
	resp, refused := kmsg.NewPtrCreateTopicsResponse(), refuseRepeats(req.Topics, name)
	var specs []topics.NewTopic
	req.Topics = distinct(req.Topics, name)
	for _, t := range req.Topics {
		if refused[t.Topic] == nil {
			specs = append(specs, newTopic(t, req.ValidateOnly))
		}
	}
	for i, result := range c.topics().CreateTopics(ctx, specs) {
		resp.Topics = append(resp.Topics, c.createdTopic(specs[i], result))
	}
	for _, t := range req.Topics {
		if err := refused[t.Topic]; err != nil {
			resp.Topics = append(resp.Topics, c.createdTopic(topics.NewTopic{Name: t.Topic}, topics.Result{Err: err}))
		}
	}
	return resp
}

// newTopic takes only the numbers of partitions and replicas from an assignment.
func newTopic(t kmsg.CreateTopicsRequestTopic, dryRun bool) topics.NewTopic {
	spec := topics.NewTopic{Name: t.Topic, Partitions: t.NumPartitions, Factor: int(t.ReplicationFactor), Configs: map[string]string{}, DryRun: dryRun}
	if len(t.ReplicaAssignment) > 0 {
		spec.Partitions, spec.Factor = int32(len(t.ReplicaAssignment)), len(t.ReplicaAssignment[0].Replicas)
	}
	for _, config := range t.Configs {
		if config.Value != nil {
			spec.Configs[config.Name] = *config.Value
		}
	}
	return spec
}

func (c *call) createdTopic(spec topics.NewTopic, r topics.Result) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic, out.ErrorCode, out.ErrorMessage = spec.Name, errorCode(r.Err), c.errorMessage(r.Err)
	out.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // Java's admin client throws on null
	if errors.Is(r.Err, topics.ErrTopicDeleting) {
		out.ErrorCode = codeTopicAlreadyExists
	} else if (errors.Is(r.Err, topics.ErrTopicName) || broker.IsDenied(r.Err)) && spec.Name == "__cluster_metadata" {
		out.ErrorCode = codeInvalidRequest
	}
	if r.Err != nil {
		return out
	}
	t := r.Topic()
	if r.Hidden {
		out.TopicID, out.ConfigErrorCode = t.ID, codeTopicAuthorizationFailed
		return out
	}
	out.TopicID, out.NumPartitions, out.ReplicationFactor = t.ID, t.Partitions, int16(t.Factors.Of(0))
	if out.ConfigErrorCode = errorCode(c.charge(len(t.Configs), 0)); out.ConfigErrorCode != codeNone {
		return out
	}
	for _, config := range t.Configs {
		if sent, ok := spec.Configs[config.Name]; ok { // as in Kafka, only DescribeConfigs normalises it
			config.Value = sent
		}
		d := topicConfig(config)
		out.Configs = append(out.Configs, kmsg.CreateTopicsResponseTopicConfig{Name: d.Name, Value: d.Value, Source: int8(d.Source)})
	}
	return out
}

func (c *call) createPartitions(ctx context.Context, req *kmsg.CreatePartitionsRequest) *kmsg.CreatePartitionsResponse {
	name := func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic }
	resp, refused := kmsg.NewPtrCreatePartitionsResponse(), refuseRepeats(req.Topics, name)
	var growths []topics.Growth
	for _, t := range req.Topics {
		if refused[t.Topic] == nil {
			growths = append(growths, topics.Growth{Name: t.Topic, Total: t.Count})
		}
	}
	failed := c.topics().GrowTopics(ctx, growths, req.ValidateOnly)
	for _, t := range distinct(req.Topics, name) {
		err := cmp.Or(refused[t.Topic], failed[t.Topic])
		resp.Topics = append(resp.Topics, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: existingTopicCode(err), ErrorMessage: c.errorMessage(err)})
	}
	return resp
}

// existingTopicCode is errorCode for a request in which Kafka does not validate names.
func existingTopicCode(err error) int16 {
	if code := errorCode(err); code != codeInvalidTopic {
		return code
	}
	return codeUnknownTopicOrPartition
}

func (c *call) topics() *topics.Session { return c.conn.server.stack.Topics.For(c.session) }
