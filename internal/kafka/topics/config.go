package topics

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// TopicConfig is one setting of a topic.
type TopicConfig struct {
	Name, Value string
	Default     bool
	Type        ConfigType
	// BrokerName is the broker config that has the default, if any, and BrokerValue the built-in default.
	BrokerName, BrokerValue string
	// Cluster is the default that is set for the cluster, as it was sent, or nil.
	Cluster *string
}

// ConfigOp has Kafka's numbers.
type ConfigOp int8

// The operations on a config. The last two need a list.
const (
	SetConfig ConfigOp = iota
	ResetConfig
	AppendConfig
	SubtractConfig
)

// ConfigChange changes one config.
type ConfigChange struct {
	Name, Value string
	Op          ConfigOp
}

// overrides are the configs that are set on a topic, in their canonical form.
type overrides map[string]string

func (o overrides) value(name string) string {
	if value, set := o[name]; set {
		return value
	}
	spec, _ := specOf(name)
	return spec.fallback
}

func (o overrides) number(name string, fallback int64) int64 {
	if text, set := o[name]; set {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
	}
	return fallback
}

// notIn returns the configs that other lacks or sets to another value.
func (o overrides) notIn(other overrides) (names []string) {
	for name, value := range o {
		if theirs, set := other[name]; !set || theirs != value {
			names = append(names, name)
		}
	}
	return names
}

func (o overrides) apply(changes []ConfigChange) error {
	for _, c := range changes {
		if advice := o.change(c); advice != "" {
			return fmt.Errorf("%w: %.64s=%.64s: %s", ErrTopicConfig, c.Name, c.Value, advice)
		}
	}
	return nil
}

func (o overrides) lags() (least, most int64) {
	return o.number(topic.MinLagConfig, 0), o.number(topic.MaxLagConfig, math.MaxInt64)
}

// checkLags refuses a change that leaves the minimum compaction lag above the maximum. A new default
// can do that to an existing topic. The minimum then wins, and the topic's other configs can still change.
func (o overrides) checkLags(before overrides) error {
	least, most := o.lags()
	leastBefore, mostBefore := before.lags()
	unchanged := least == leastBefore && most == mostBefore
	if least <= most || unchanged {
		return nil
	}
	return fmt.Errorf("%w: %s=%d: use a whole number from 0 to %d, or raise %s", ErrTopicConfig, topic.MinLagConfig, least, most, topic.MaxLagConfig)
}

// checkOperations refuses an operation that its config cannot have.
func checkOperations(changes []ConfigChange) error {
	for _, c := range changes {
		if spec, _ := specOf(c.Name); c.Op != SetConfig && c.Op != ResetConfig && spec.values.kind != List {
			return overrides{}.apply([]ConfigChange{c})
		}
	}
	return nil
}

const unknownConfig = "Kafka has no such topic config; check its spelling, or remove it"

// change returns what to do instead if c is not acceptable.
func (o overrides) change(c ConfigChange) (advice string) {
	spec, known := specOf(c.Name)
	switch {
	case c.Op == ResetConfig: // MirrorMaker resets every config that its source knows
		delete(o, c.Name)
		return ""
	case !known:
		return unknownConfig
	case c.Op == SetConfig:
	case spec.values.kind == List && (c.Op == AppendConfig || c.Op == SubtractConfig):
		c.Value = c.editList(o.value(c.Name))
	default:
		return "set or delete it; only a list can be appended to or subtracted from"
	}
	value, ok := spec.values.parse(strings.TrimSpace(c.Value))
	if len(value) > math.MaxInt16 {
		return fmt.Sprintf("use at most %d bytes", math.MaxInt16)
	} else if !ok {
		return "use " + spec.values.advice
	}
	o[c.Name] = value
	return ""
}

func (c ConfigChange) editList(list string) string {
	if len(c.Value) > math.MaxInt16 { // bounds the search below
		return c.Value
	}
	items := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	for item := range strings.SplitSeq(c.Value, ",") {
		if i := slices.Index(items, item); i < 0 && c.Op == AppendConfig {
			items = append(items, item)
		} else if i >= 0 && c.Op == SubtractConfig {
			items = slices.Delete(items, i, i+1)
		}
	}
	return strings.Join(items, ",")
}

// keepsAll reports a cleanup policy without delete, which suspends both limits of retention.
func (o overrides) keepsAll() bool { return !topic.Expires(o) }

func (o overrides) compacts() bool { return topic.Compacts(o) }

// onlyCompacts reports the policy that nothing may override.
func (o overrides) onlyCompacts() bool { return o.compacts() && o.keepsAll() }

// age is that of the topic's retention rule, or 0 if it needs none.
func (o overrides) age() time.Duration {
	switch ms := o.number(retentionConfig, -1); {
	case o.keepsAll():
	case o[retentionConfig] == "":
		return 0
	case 0 <= ms && ms < streamops.Forever.Milliseconds():
		return time.Duration(max(ms, 1)) * time.Millisecond
	}
	return streamops.Forever
}

// sizeLimit is negative if there is none.
func (o overrides) sizeLimit() int64 {
	if o.keepsAll() {
		return -1
	}
	return o.number(retentionBytesConfig, -1)
}

// timeLimits are how far a timestamp may be before and after the writer's time, in milliseconds.
func (o overrides) timeLimits() (before, after int64) {
	both := o.number(timeDifferenceConfig, math.MaxInt64)
	return o.number(timeBeforeConfig, both), o.number(timeAfterConfig, both)
}

func (r Definition) maxMessageBytes() int {
	return cmp.Or(r.MaxMessageBytes, int(r.Configs.number(maxMessageConfig, defaultMaxMessageBytes)))
}

// overrides returns a copy of the topic's own configs, given the age of its own retention rule or 0.
// The rule decides, because strandline retention and release 0.3.0 change only that.
func (r Definition) overrides(age time.Duration) overrides {
	o := overrides{}
	maps.Copy(o, r.Own)
	if r.MaxMessageBytes != 0 {
		o[maxMessageConfig] = strconv.Itoa(r.MaxMessageBytes)
	}
	effective := r.effective(o)
	if effective.age() == age || effective.onlyCompacts() {
		return o
	}
	if effective.keepsAll() {
		r.setBuiltIn(o, cleanupConfig)
		r.setBuiltIn(o, retentionBytesConfig) // it is still suspended
	}
	if delete(o, retentionConfig); age != 0 {
		o[retentionConfig] = retentionValue(age)
	}
	return o
}

// setBuiltIn gives a config its built-in default, whatever the cluster's is.
func (r Definition) setBuiltIn(o overrides, name string) {
	delete(o, name)
	if _, inherited := r.defaults.Configs[name]; inherited {
		o[name] = configs[name].fallback
	}
}

func (r Definition) effective(own overrides) overrides { return r.defaults.Effective(own) }

func (r *Definition) setOverrides(o overrides) {
	r.Own, r.Configs, r.MaxMessageBytes = o, r.effective(o), int(o.number(maxMessageConfig, 0))
	r.WasCompacted = r.WasCompacted || r.Configs.compacts()
}

// checkPartitionRules refuses the policy compact while a rule would override the topic's exemption.
func (r Definition) checkPartitionRules(name, streams string, rules catalog.PrefixRules) error {
	if !r.Configs.onlyCompacts() {
		return nil
	}
	if found := topic.PartitionRules(rules, streams); found != nil {
		return fmt.Errorf("%w: %s=compact: a retention rule would expire records of topic %q; first run strandline retention rm %s", ErrTopicConfig, cleanupConfig, name, found[0])
	}
	return nil
}

// prefixOf returns the topic prefix, given what a topic's streams start with.
func prefixOf(name, streams string) string { return strings.TrimSuffix(streams, name+"/") }

func retentionValue(age time.Duration) string {
	if age == 0 || age == streamops.Forever {
		return "-1"
	}
	return strconv.FormatInt(age.Milliseconds(), 10)
}

// describe reports the retention of the rule that applies, which may be one for a shorter prefix.
func (r Definition) describe(name, streams string, rules catalog.PrefixRules) Topic {
	t, o := Topic{Name: name, ID: r.UUID(), Partitions: r.Partitions, Factors: r.Factors, Deleting: r.Deleting, Import: r.Import}, r.overrides(rules.Rule(streams).RowAge())
	t.ImportChecked = r.ImportChecked
	cluster, effective := withRule(r.defaults, rules.Rule(prefixOf(name, streams)).RowAge()), r.effective(o)
	names := slices.AppendSeq(slices.Collect(maps.Keys(configs)), maps.Keys(o))
	names = slices.AppendSeq(names, maps.Keys(cluster.Configs))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		spec, _ := specOf(name)
		_, set := o[name]
		c := TopicConfig{name, effective.value(name), !set, spec.values.kind, spec.broker, spec.fallback, nil}
		if sent, ok := cluster.Sent[name]; ok {
			c.Cluster = &sent
		}
		if name == retentionConfig && !set {
			_, age := rules.Match(streams)
			c.Value = retentionValue(age)
			// As in Kafka, a topic reports the default even while its policy suspends it.
			if age == defaultAge(cluster) || effective.keepsAll() {
				c.Value = cmp.Or(cluster.Configs[name], c.Value)
			}
		}
		t.Configs = append(t.Configs, c)
	}
	return t
}

// RetentionMillis returns an age as the value of retention.ms.
func RetentionMillis(age time.Duration) string {
	if age == streamops.Forever {
		return "-1"
	}
	return strconv.FormatInt(age.Milliseconds(), 10)
}
