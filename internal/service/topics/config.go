package topics

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/core/streamops"
	"github.com/strandline/strandline/segment"
)

const (
	retentionConfig  = "retention.ms"
	maxMessageConfig = "max.message.bytes"
	// defaultMaxMessageBytes is Kafka's, which the clients' own defaults fit.
	defaultMaxMessageBytes = 1<<20 + 12
)

// TopicConfig is one setting of a topic.
type TopicConfig struct {
	Name, Value string
	Default     bool
}

// fixedConfigs have only one supported value.
var fixedConfigs = map[string]struct{ value, advice string }{
	"cleanup.policy":         {"delete", "compacted topics are not supported; use delete"},
	"message.timestamp.type": {"CreateTime", "records keep their producer's time; use CreateTime"},
	"retention.bytes":        {"-1", "topics cannot be limited by size; use -1, and set retention.ms"},
}

// ignoredConfigs tune replicas, log files or compaction. They are accepted because tools send them.
var ignoredConfigs = []string{
	"compression.type", "delete.retention.ms", "file.delete.delay.ms", "flush.messages", "flush.ms", "index.interval.bytes",
	"max.compaction.lag.ms", "min.cleanable.dirty.ratio", "min.compaction.lag.ms", "min.insync.replicas", "preallocate",
	"segment.bytes", "segment.index.bytes", "segment.jitter.ms", "segment.ms", "unclean.leader.election.enable",
}

// configChange is a checked change of configs. Nil fields are unchanged.
type configChange struct {
	maxMessageBytes *int // 0 is the default
	rule            *streamops.RuleChange
}

func (c configChange) applyTo(rec *Definition) {
	if c.maxMessageBytes != nil {
		rec.MaxMessageBytes = *c.maxMessageBytes
	}
}

// parseConfigs takes the prefix of the topic's streams. A nil value restores the default.
func parseConfigs(streams string, configs map[string]*string) (c configChange, _ error) {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		var text string
		reset := configs[name] == nil
		if !reset {
			text = *configs[name]
		}
		if advice := c.set(streams, name, text, reset); advice != "" {
			return c, fmt.Errorf("%w: %.64s=%.64s: %s", ErrTopicConfig, name, text, advice)
		}
	}
	return c, nil
}

// set returns what to do instead if the config is not acceptable.
func (c *configChange) set(streams, name, text string, reset bool) (advice string) {
	n, err := strconv.ParseInt(text, 10, 64)
	switch fixed, isFixed := fixedConfigs[name]; {
	case name == maxMessageConfig:
		if !reset && (err != nil || n < 1 || n > segment.MaxFrameBytes) {
			return fmt.Sprintf("use 1 to %d", segment.MaxFrameBytes)
		}
		c.maxMessageBytes = new(int(n))
	case name == retentionConfig:
		if !reset && (err != nil || n < -1) {
			return "use a number of milliseconds, or -1 to keep records forever"
		}
		c.rule = &streamops.RuleChange{Prefix: streams, Age: streamops.Forever, Remove: reset}
		if 0 <= n && n < streamops.Forever.Milliseconds() {
			c.rule.Age = time.Duration(max(n, 1)) * time.Millisecond
		}
	case isFixed && !reset && text != fixed.value:
		return fixed.advice
	case !isFixed && !slices.Contains(ignoredConfigs, name):
		return "this config is not supported; remove it"
	}
	return ""
}

func (r Definition) maxMessageBytes() int { return cmp.Or(r.MaxMessageBytes, defaultMaxMessageBytes) }

// describe reports the retention of the rule that applies, which may be one for a shorter prefix.
func (r Definition) describe(name, streams string, rules catalog.PrefixRules) Topic {
	matched, age := rules.Match(streams)
	retention := "-1"
	if age != 0 && age != streamops.Forever {
		retention = strconv.FormatInt(age.Milliseconds(), 10)
	}
	configs := []TopicConfig{
		{maxMessageConfig, strconv.Itoa(r.maxMessageBytes()), r.MaxMessageBytes == 0},
		{retentionConfig, retention, matched != streams},
	}
	for name, fixed := range fixedConfigs {
		configs = append(configs, TopicConfig{name, fixed.value, true})
	}
	slices.SortFunc(configs, func(a, b TopicConfig) int { return cmp.Compare(a.Name, b.Name) })
	return Topic{Name: name, Partitions: r.Partitions, Configs: configs, Deleting: r.Deleting}
}
