package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/topics"
)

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
