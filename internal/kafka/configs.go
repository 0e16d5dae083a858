package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
)

type (
	describedConfig = kmsg.DescribeConfigsResponseResourceConfig
	configSynonym   = kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
)

// clusterConfig is the default that Kafka 4 always stores for the whole cluster.
const clusterConfig = "min.insync.replicas"

// fallbackNames are the broker configs to which Kafka falls back from those without a default of their own.
// It lists them as synonyms only once the latter are set.
var fallbackNames = map[string]struct{ name, value string }{
	"log.flush.interval.ms": {"log.flush.scheduler.interval.ms", "9223372036854775807"},
	"log.retention.ms":      {"log.retention.hours", "-1"},
	"log.roll.jitter.ms":    {"log.roll.jitter.hours", "0"},
	"log.roll.ms":           {"log.roll.hours", "168"},
}

var errResourceType = refuse(codeInvalidRequest, "the request names an unknown resource type; ask for topics or brokers")

func knownResource(t kmsg.ConfigResourceType) bool {
	return t == kmsg.ConfigResourceTypeTopic || t == kmsg.ConfigResourceTypeBroker || t == kmsg.ConfigResourceTypeBrokerLogger ||
		t == kmsg.ConfigResourceTypeClientMetrics || t == kmsg.ConfigResourceTypeGroupConfig
}

func (c *call) describeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	valid := !slices.ContainsFunc(req.Resources, func(r kmsg.DescribeConfigsRequestResource) bool { return !knownResource(r.ResourceType) })
	var names []string
	for _, r := range req.Resources {
		names = append(names, r.ResourceName)
	}
	describe := c.topics().Describer(ctx, names)
	for _, r := range req.Resources {
		var all, wanted []describedConfig
		contents, err := 0, errResourceType
		if valid {
			all, err = c.configsOf(ctx, r.ResourceType, r.ResourceName, describe)
		}
		for _, config := range all {
			if !req.IncludeSynonyms {
				config.ConfigSynonyms = nil
			}
			listed := len(r.ConfigNames) == 0 && !isImportConfig(config.Name) // topic managers would report it as drift
			if listed || slices.Contains(r.ConfigNames, config.Name) {
				wanted, contents = append(wanted, config), contents+len(*config.Value)*(1+len(config.ConfigSynonyms))
			}
		}
		if err == nil {
			err = c.charge(len(wanted), contents)
		}
		out := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: errorCode(err), ErrorMessage: c.errorMessage(err)}
		if err == nil {
			out.Configs = wanted
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func (c *call) configsOf(ctx context.Context, kind kmsg.ConfigResourceType, name string, describe func(string) (topics.Topic, error)) (out []describedConfig, _ error) {
	if kind == kmsg.ConfigResourceTypeTopic {
		t, err := describe(name)
		for _, config := range t.Configs {
			out = append(out, topicConfig(config))
		}
		return append(out, importConfigs(t)...), err
	}
	if kind == kmsg.ConfigResourceTypeGroupConfig && c.session.IsPrincipal() {
		return nil, c.checkGroupConfigs(name)
	}
	d, err := c.topics().Defaults(ctx)
	if c.conn.entry != nil {
		d.Broker = int32(c.conn.entry.Shard)
	}
	switch {
	case err != nil:
		return nil, err
	case kind == kmsg.ConfigResourceTypeBroker && name == "":
		return clusterConfigs(d), nil
	case kind == kmsg.ConfigResourceTypeBroker && name == fmt.Sprint(d.Broker):
		return c.conn.server.brokerConfigs(d), nil
	case kind == kmsg.ConfigResourceTypeBroker: // another broker: clients of release 0.3.0 expect no error
	case name == "" || kind == kmsg.ConfigResourceTypeBrokerLogger && name != fmt.Sprint(d.Broker):
		return nil, refuse(codeInvalidRequest, "%s %.64q is not a resource of broker %d; check its name", kind, name, d.Broker)
	}
	return nil, nil
}

// checkGroupConfigs needs no right on the cluster. A group has no configs to return.
func (c *call) checkGroupConfigs(name string) error {
	if err := c.session.Allow(acl.DescribeConfigs, acl.Resource{Type: acl.Group, Name: name}); err != nil {
		return err
	}
	if name == "" {
		return refuse(codeInvalidRequest, "the group's name is empty; name a group")
	}
	return nil
}

func topicConfig(c topics.TopicConfig) describedConfig {
	out := describedConfig{Name: c.Name, Value: &c.Value, IsDefault: c.Default, Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kmsg.ConfigType(c.Type)}
	add := func(name string, value *string, source kmsg.ConfigSource) {
		out.ConfigSynonyms = append(out.ConfigSynonyms, configSynonym{Name: name, Value: value, Source: source})
		out.Source = out.ConfigSynonyms[0].Source
	}
	if !c.Default {
		add(c.Name, &c.Value, kmsg.ConfigSourceDynamicTopicConfig)
	}
	if value := clusterValue(c); value != nil {
		add(c.BrokerName, value, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	}
	switch fallback, indirect := fallbackNames[c.BrokerName]; {
	case indirect && c.Cluster != nil:
		add(fallback.name, &fallback.value, kmsg.ConfigSourceDefaultConfig)
	case !indirect && c.BrokerName != "":
		add(c.BrokerName, &c.BrokerValue, kmsg.ConfigSourceDefaultConfig)
	}
	return out
}

func clusterValue(c topics.TopicConfig) *string {
	if c.Cluster == nil && c.Name == clusterConfig {
		return &c.BrokerValue
	}
	return c.Cluster
}

// clusterConfigs returns the defaults that are set for all brokers.
func clusterConfigs(d topics.Defaults) (out []describedConfig) {
	const source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	for _, c := range d.Configs {
		if value := clusterValue(c); value != nil {
			out = append(out, describedConfig{
				Name: c.BrokerName, Value: value, Source: source, ConfigType: kmsg.ConfigType(c.Type),
				ConfigSynonyms: []configSynonym{{Name: c.BrokerName, Value: value, Source: source}},
			})
		}
	}
	return out
}

// reportedVersion is the Kafka release that consoles show, and by which kafka-ui chooses its requests.
// It has the consumer group protocol, but no share groups. Clients use ApiVersions instead.
const reportedVersion = "4.0"

// brokerConfigs returns the defaults of topics and this writer's limits, under Kafka's names.
func (s *Server) brokerConfigs(d topics.Defaults) (out []describedConfig) {
	for _, c := range d.Configs {
		if c.Name = c.BrokerName; c.Name != "" {
			out = append(out, topicConfig(c))
		}
	}
	return append(out,
		fixedConfig("auto.create.topics.enable", topics.Boolean, d.AutoCreate),
		fixedConfig("broker.id", topics.Int, d.Broker),
		fixedConfig("connections.max.idle.ms", topics.Long, s.opts.IdleTimeout.Milliseconds()),
		fixedConfig("default.replication.factor", topics.Int, 1),
		fixedConfig("delete.topic.enable", topics.Boolean, true),
		fixedConfig("group.initial.rebalance.delay.ms", topics.Int, membership.InitialDelay.Milliseconds()),
		fixedConfig("group.max.session.timeout.ms", topics.Int, membership.MaxSessionTimeout.Milliseconds()),
		fixedConfig("group.max.size", topics.Int, membership.MaxMembers),
		fixedConfig("group.min.session.timeout.ms", topics.Int, membership.MinSessionTimeout.Milliseconds()),
		fixedConfig("inter.broker.protocol.version", topics.String, reportedVersion),
		fixedConfig("max.connections", topics.Int, s.opts.MaxConnections),
		fixedConfig("node.id", topics.Int, d.Broker),
		fixedConfig("num.partitions", topics.Int, d.Partitions),
		fixedConfig("socket.request.max.bytes", topics.Int, s.memory.maxProduceBytes),
	)
}

func fixedConfig[T bool | int | int32 | int64 | string](name string, kind topics.ConfigType, value T) describedConfig {
	text := fmt.Sprint(value)
	out := topicConfig(topics.TopicConfig{Name: name, Value: text, Default: true, Type: kind, BrokerName: name, BrokerValue: text})
	out.ReadOnly = true
	return out
}

func (c *call) listConfigResources(ctx context.Context, req *kmsg.ListConfigResourcesRequest) *kmsg.ListConfigResourcesResponse {
	resp := kmsg.NewPtrListConfigResourcesResponse()
	if err := c.session.RequireACL(acl.DescribeConfigs, wholeCluster); err != nil {
		resp.ErrorCode = errorCode(err)
		return resp
	}
	if slices.ContainsFunc(req.ResourceTypes, func(t int8) bool { return !knownResource(kmsg.ConfigResourceType(t)) }) {
		resp.ErrorCode = codeUnsupportedVersion
	}
	if resp.ErrorCode != codeNone || req.Version == 0 { // which lists only subscriptions to client metrics
		return resp
	}
	m, err := c.listenerMetadata(ctx, topics.MetadataQuery{All: true, ForConfigs: true})
	if err == nil {
		err = c.charge(len(m.Topics), 0)
	}
	resp.ErrorCode = clusterCode(err)
	add := func(kind kmsg.ConfigResourceType, name string) {
		if err == nil && (len(req.ResourceTypes) == 0 || slices.Contains(req.ResourceTypes, int8(kind))) {
			resp.ConfigResources = append(resp.ConfigResources, kmsg.ListConfigResourcesResponseConfigResource{Name: name, Type: int8(kind)})
		}
	}
	for _, b := range m.Brokers {
		add(kmsg.ConfigResourceTypeBrokerLogger, fmt.Sprint(b.ID))
		add(kmsg.ConfigResourceTypeBroker, fmt.Sprint(b.ID))
	}
	for _, t := range m.Topics {
		add(kmsg.ConfigResourceTypeTopic, t.Name)
	}
	return resp
}
