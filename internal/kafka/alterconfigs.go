package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
)

type alteredResource = kmsg.IncrementalAlterConfigsRequestResource

func (c *call) incrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i, err := range c.alterResources(ctx, req.Resources, topics.Alteration{DryRun: req.ValidateOnly}) {
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: req.Resources[i].ResourceType, ResourceName: req.Resources[i].ResourceName, ErrorCode: errorCode(err), ErrorMessage: c.errorMessage(err),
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
			ResourceType: resources[i].ResourceType, ResourceName: resources[i].ResourceName, ErrorCode: errorCode(err), ErrorMessage: c.errorMessage(err),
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
	var defaults topics.Alteration
	cluster := -1 // the index of that resource
	for i, r := range resources {
		if errs[i] = repeated[key(r)]; errs[i] == nil {
			a.Changes, errs[i] = c.configChanges(r)
		}
		if errs[i] != nil {
			continue
		}
		a.Name = r.ResourceName
		if isCluster(r) {
			defaults, cluster = a, i
			continue
		}
		valid, places = append(valid, a), append(places, i)
	}
	for i, result := range c.topics().AlterTopics(ctx, valid...) {
		errs[places[i]] = result.Err
	}
	if cluster >= 0 { // last, because the request may exempt topics from a lower default
		errs[cluster] = c.alterDefaults(ctx, defaults)
	}
	return errs
}

func isCluster(r alteredResource) bool {
	return r.ResourceType == kmsg.ConfigResourceTypeBroker && r.ResourceName == ""
}

func (c *call) alterDefaults(ctx context.Context, a topics.Alteration) error {
	err := c.topics().AlterDefaults(ctx, a)
	if clusterCode(err) == codeClusterAuthorizationFailed {
		return refuse(codeClusterAuthorizationFailed, "%v", err)
	}
	return err
}

// denyAlteration checks a principal's right to a resource whose configs only Kafka can change.
func (c *call) denyAlteration(r alteredResource) error {
	switch {
	case r.ResourceType == kmsg.ConfigResourceTypeTopic:
		return c.session.RequireACL(acl.AlterConfigs, acl.Resource{Type: acl.Topic, Name: r.ResourceName})
	case r.ResourceType == kmsg.ConfigResourceTypeGroupConfig:
		return c.session.RequireACL(acl.AlterConfigs, acl.Resource{Type: acl.Group, Name: r.ResourceName})
	case knownResource(r.ResourceType):
		return c.session.RequireACL(acl.AlterConfigs, wholeCluster)
	}
	return nil
}

func (c *call) configChanges(r alteredResource) (changes []topics.ConfigChange, _ error) {
	isTopic := r.ResourceType == kmsg.ConfigResourceTypeTopic && r.ResourceName != ""
	if !isTopic && !isCluster(r) {
		if err := c.denyAlteration(r); err != nil {
			return nil, err
		}
		return nil, refuse(codeInvalidRequest, "only a named topic's configs and the defaults of all brokers can be changed; use --entity-default, or a writer's flags")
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
