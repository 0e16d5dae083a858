package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *call) incrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, r := range req.Resources {
		changes, err := configChanges(r)
		if err == nil {
			err = c.session.AlterTopic(ctx, r.ResourceName, changes, req.ValidateOnly)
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
