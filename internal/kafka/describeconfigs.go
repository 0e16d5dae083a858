package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
)

var errOnlyTopicConfigs = refuse(codeInvalidRequest, "only topics have configs; set a writer's options with its flags")

// describeConfigs lists no configs for a broker, because admin tools fail on an error there.
func (c *call) describeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	resp := kmsg.NewPtrDescribeConfigsResponse()
	seen := map[string]bool{} // repeating a name must not multiply the response
	for _, r := range req.Resources {
		var t broker.Topic
		var err error
		if r.ResourceType == kmsg.ConfigResourceTypeTopic {
			if seen[r.ResourceName] {
				continue
			}
			seen[r.ResourceName] = true
			t, err = c.session.Topic(ctx, r.ResourceName)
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

func configSource(c broker.TopicConfig) kmsg.ConfigSource {
	if c.Default {
		return kmsg.ConfigSourceDefaultConfig
	}
	return kmsg.ConfigSourceDynamicTopicConfig
}
