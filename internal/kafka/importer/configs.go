package importer

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/streamops"
)

const (
	maxMessageConfig = "max.message.bytes"
	timeBeforeConfig = "message.timestamp.before.max.ms"
)

// The configs that have an effect in Strandline: always, with the policy delete, and with the policy compact.
var (
	generalConfigs = []string{
		topic.PolicyConfig, maxMessageConfig, "compression.type",
		topic.TimeTypeConfig, topic.TimeAfterConfig, timeBeforeConfig, topic.TimeDifferenceConfig,
	}
	retentionConfigs  = []string{topic.RetentionConfig, "retention.bytes"}
	compactionConfigs = []string{topic.DeleteRetentionConfig, topic.MinLagConfig, topic.MaxLagConfig, topic.DirtyRatioConfig}
	effectiveConfigs  = slices.Concat(generalConfigs, retentionConfigs, compactionConfigs)
)

// deletionConfigs decide which records a topic keeps.
var deletionConfigs = slices.Concat([]string{topic.PolicyConfig}, retentionConfigs, compactionConfigs)

// clusterBoundConfigs mean nothing in another cluster.
var clusterBoundConfigs = []string{importwire.Config, "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"}

type config struct {
	value   string
	own     bool // set on the topic, not inherited from its cluster
	builtIn bool // not set for the cluster either
}

// configs has a topic's own configs, and the inherited ones that can have an effect.
type configs map[string]config

func (c configs) add(name string, value *string, source kmsg.ConfigSource) {
	own := source == kmsg.ConfigSourceDynamicTopicConfig
	needed := own || name == importwire.Config || name == importwire.CheckpointConfig || slices.Contains(effectiveConfigs, name)
	if needed && value != nil {
		found := config{*value, own, source == kmsg.ConfigSourceDefaultConfig}
		found.value = kafkaValue(name, found)
		c[name] = found
	}
}

func (c configs) value(name string) string {
	if _, listed := c[name]; !listed && name == topic.TimeDifferenceConfig { // only Kafka 3 lists its default
		return unlimited
	}
	return c[name].value
}

func (c configs) compacts() bool { return strings.Contains(c.value(topic.PolicyConfig), "compact") }

func (c configs) expires() bool { return strings.Contains(c.value(topic.PolicyConfig), "delete") }

// deleteRetention returns 0 if the value is unknown, which makes the verification check for deleted keys.
func (c configs) deleteRetention() time.Duration {
	ms, _ := strconv.ParseInt(c.value(topic.DeleteRetentionConfig), 10, 64)
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

func (c configs) hasEffect(name string) bool {
	switch {
	case slices.Contains(retentionConfigs, name):
		return c.expires()
	case slices.Contains(compactionConfigs, name):
		return c.compacts()
	}
	return slices.Contains(generalConfigs, name)
}

// setting changes one config.
type setting struct {
	name, value string
	reset       bool
}

func (s setting) String() string {
	if s.reset {
		return s.name + " reset"
	}
	return s.name + "=" + s.value
}

// configChanges returns what makes the target's topic behave like the source's. Topic managers see
// an extra override as drift, so an inherited value is set only if it has an effect and the target's differs.
// The target's defaults may be unknown.
func configChanges(source, target, defaults configs) (changes []setting) {
	names := slices.Concat(sortedKeys(source), sortedKeys(target))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		want, listed := source[name]
		set, reset := setting{name: name, value: want.value}, setting{name: name, reset: true}
		// A retention rule for some prefix can give this topic another default than the cluster's.
		isDefault := defaults != nil && sameValue(defaults.value(name), want.value) && name != topic.RetentionConfig
		// Without a rule, the target reports -1 but may still apply its shards' retention.
		needsRule := name == topic.RetentionConfig && want.value == "-1" && !want.builtIn && target[name].builtIn
		switch {
		case slices.Contains(clusterBoundConfigs, name):
		case want.own:
			if !target[name].own || !sameValue(target[name].value, want.value) {
				changes = append(changes, set)
			}
		case name == streamops.ProtectionConfig: // it is not reset, because Kafka cannot have it
		case !listed || !source.hasEffect(name):
			if target[name].own {
				changes = append(changes, reset)
			}
		case sameValue(target.value(name), want.value) && !needsRule:
		case target[name].own && isDefault:
			changes = append(changes, reset)
		default:
			changes = append(changes, set)
		}
	}
	return changes
}
