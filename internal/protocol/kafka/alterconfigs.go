package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/topics"
)

type alteredResource = kmsg.IncrementalAlterConfigsRequestResource

func (c *call) incrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i, err := range c.alterResources(ctx, req.Resources, topics.Alteration{DryRun: req.ValidateOnly}) {
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: req.Resources[i].ResourceType, ResourceName: req.Resources[i].ResourceName, ErrorCode: errorCode(err), ErrorMessage: errorMessage(err),
		})
	}
	return resp
}

// alterConfigs resets the configs that the request omits.
func (c *call) alterConfigs(ctx context.Context, req *kmsg.AlterConfigsRequest) *kmsg.AlterConfigsResponse {
	resp, resources := kmsg.NewPtrAlterConfigsResponse(), make([]alteredResource, len(req.Resources))
	for i, r := range req.Resources {
		resources[i] = alteredResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for _, config := range r.Configs {
			resources[i].Configs = append(resources[i].Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: config.Name, Value: config.Value})
		}
	}
	for i, err := range c.alterResources(ctx, resources, topics.Alteration{DryRun: req.ValidateOnly, Replace: true}) {
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
			ResourceType: resources[i].ResourceType, ResourceName: resources[i].ResourceName, ErrorCode: errorCode(err), ErrorMessage: errorMessage(err),
		})
	}
	return resp
}

// alterResources completes a for each resource, and returns their results in order.
func (c *call) alterResources(ctx context.Context, resources []alteredResource, a topics.Alteration) []error {
	key := func(r alteredResource) string { return r.ResourceType.String() + " " + r.ResourceName }
	errs, repeated := make([]error, len(resources)), refuseRepeats(resources, key)
	var valid []topics.Alteration
	var places []int
	for i, r := range resources {
		if errs[i] = repeated[key(r)]; errs[i] == nil {
			a.Changes, errs[i] = configChanges(r)
		}
		if a.Name = r.ResourceName; errs[i] == nil {
			valid, places = append(valid, a), append(places, i)
		}
	}
	for i, result := range c.topics().AlterTopics(ctx, valid...) {
		errs[places[i]] = result.Err
	}
	return errs
}

func configChanges(r alteredResource) (changes []topics.ConfigChange, _ error) {
	if r.ResourceType != kmsg.ConfigResourceTypeTopic || r.ResourceName == "" {
		return nil, refuse(codeInvalidRequest, "only a named topic's configs can be changed; set a writer's options with its flags")
	}
	repeated := refuseRepeats(r.Configs, func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) string { return c.Name })
	for _, config := range r.Configs {
		change := topics.ConfigChange{Name: config.Name, Op: topics.ConfigOp(config.Op)}
		switch {
		case repeated[config.Name] != nil:
			return nil, repeated[config.Name]
		case config.Value != nil:
			change.Value = *config.Value
		case change.Op != topics.ResetConfig:
			return nil, refuse(codeInvalidRequest, "config %.64q is null; give it a value", config.Name)
		}
		changes = append(changes, change)
	}
	return changes, nil
}
