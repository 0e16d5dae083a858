package topics

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// maxPolicyChanges is how many topics fit into one transaction with the defaults, the rules and two announcements.
const maxPolicyChanges = journal.MaxResumable - 4

// Defaults is what a topic gets from this writer if it is created without settings.
type Defaults struct {
	Topic
	Broker     int32
	AutoCreate bool
}

// Defaults needs any scope, or DescribeConfigs on the cluster.
func (s *Session) Defaults(ctx context.Context) (Defaults, error) {
	if _, err := s.caller.Grant(toListConfigs); err != nil {
		return Defaults{}, err
	}
	stored, err := topic.ReadDefaults(ctx, s.broker.State())
	if err != nil {
		return Defaults{}, err
	}
	rules, err := s.broker.Parts().Streams.Rules(ctx)
	o := s.options()
	t := Definition{Partitions: cmp.Or(o.Partitions, 1), defaults: stored}.describe("", s.broker.PrefixCache().Get().Streams(""), rules)
	return Defaults{t, o.self.ID, !o.NoAutoCreate}, err
}

// AlterDefaults changes the configs of all topics that do not set them, existing ones included. The
// changes name Kafka's broker configs, and a.Name is unused. It needs the admin scope for every topic.
func (s *Session) AlterDefaults(ctx context.Context, a Alteration) error {
	prefix, err := s.authorize(ctx, toAlterConfigs, broker.OnAllTopics)
	if err != nil {
		return err
	}
	if err := s.caller.CheckChange(); err != nil {
		return err
	}
	edit := defaultsEdit{Service: s.Service, Alteration: a, prefix: prefix}
	recording := s.caller.Recording()
	err = journal.BatchResumable(ctx, func(ctx context.Context) error {
		err := statetable.Retry(ctx, func() error { return edit.try(ctx) })
		recording.Committed(ctx, edit.outcomes(err)...)
		return err
	})
	recording.Finish(ctx, edit.outcomes(err)...)
	return err
}

// defaultsEdit is one request to change the defaults.
type defaultsEdit struct {
	*Service
	Alteration
	prefix  topic.Prefix
	changed []string  // the configs that any attempt gave another value
	values  overrides // after the last attempt
}

func (e *defaultsEdit) outcomes(err error) []broker.Outcome {
	if e.DryRun || len(e.changed) == 0 {
		return nil
	}
	names := slices.Compact(slices.Sorted(slices.Values(e.changed)))
	return []broker.Outcome{{Kind: "topic-defaults", Subject: string(e.prefix), Detail: fmt.Sprintf("defaults of %v changed%s", names, e.values.describeDeletion(names)), Err: err}}
}

// try commits the defaults together with every rule that follows from them.
func (e *defaultsEdit) try(ctx context.Context) error {
	stored, err := topic.ReadDefaults(ctx, e.broker.State())
	if err != nil {
		return err
	}
	tx := editTransaction{Service: e.Service}
	if tx.rules, err = e.broker.Parts().Streams.EditRules(ctx); err != nil {
		return err
	}
	before := withRule(stored, tx.rules.Rules.Rule(string(e.prefix)).RowAge())
	after, err := e.applyToDefaults(before)
	if err != nil {
		return err
	}
	was, now := overrides(before.Configs), overrides(after.Configs)
	if age := defaultAge(after); age != defaultAge(before) {
		if _, err := tx.rules.Apply(streamops.RuleChange{Prefix: string(e.prefix), Age: age, Remove: age == 0}); err != nil {
			return err
		}
	}
	announcement := e.announceChange()
	tx.compacts = now.compacts() && !was.compacts()
	if tx.compacts || now.keepsAll() != was.keepsAll() {
		if announcement.Expect, err = tx.changePolicy(ctx, e.prefix, after); err != nil {
			return err
		}
	}
	if e.DryRun {
		return nil
	}
	// A rebuild must not restore a lower default without a config that exempts a topic from it.
	err = journal.Resume(ctx, e.broker.State(), func(key string) bool { return key == topic.DefaultsKey || strings.HasPrefix(key, topic.TopicKeys) })
	if err != nil {
		return err
	}
	e.values = now
	e.changed = slices.Concat(e.changed, now.notIn(was), was.notIn(now))
	value, _ := json.Marshal(after) // no field can fail to encode
	tx.changes = append(tx.changes, catalog.StateChange{Key: topic.DefaultsKey, Value: value, Expect: stored.Version})
	if err := tx.commit(ctx, announcement); err != nil {
		return err
	}
	if d, err := e.Directory(ctx); err == nil { // otherwise the next poll applies them, as in other writers
		e.follow(d)
	}
	return nil
}

// changePolicy adds the topics that inherit their cleanup policy, because a topic's retention rule and
// WasCompacted depend on it. It returns the version of topicsChangedKey for which that list is complete.
func (tx *editTransaction) changePolicy(ctx context.Context, prefix topic.Prefix, to topic.Defaults) (int64, error) {
	changed, err := tx.broker.State().GetState(ctx, topicsChangedKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return 0, err
	}
	all, err := tx.Definitions(ctx)
	if err != nil {
		return 0, err
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		rec, streams := all[name], prefix.Streams(name)
		if !rec.inheritsPolicy() || rec.Deleting {
			continue
		}
		if len(tx.changes) == maxPolicyChanges {
			return 0, fmt.Errorf("%w: the default would change the cleanup policy of more than %d topics; set %s on the topics instead", broker.ErrInvalid, maxPolicyChanges, cleanupConfig)
		}
		own := rec.overrides(tx.rules.Rules.Rule(streams).RowAge())
		rec.defaults = to
		rec.setOverrides(own)
		if err := rec.checkPartitionRules(name, streams, tx.rules.Rules); err != nil {
			return 0, err
		}
		if age := rec.Configs.age(); age != tx.rules.Rules.Rule(streams).RowAge() {
			if _, err := tx.rules.Apply(streamops.RuleChange{Prefix: streams, Age: age, Remove: age == 0}); err != nil {
				return 0, err
			}
		}
		tx.changes = append(tx.changes, rec.changes(name, rec.version)...)
	}
	// A topic that changed after the rules were read may have changed them too.
	tx.rules.Touch()
	return changed.Version, nil
}

// requireDefaults makes a transaction conflict with any change of the defaults since it read them.
// A topic that starts to inherit its policy needs that, because changePolicy does not rewrite it.
func (tx *editTransaction) requireDefaults(ctx context.Context, read topic.Defaults, announcement *catalog.StateChange) error {
	if announcement.Expect == catalog.AnyVersion {
		changed, err := tx.broker.State().GetState(ctx, topicsChangedKey)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
		announcement.Expect = changed.Version
	}
	current, err := topic.ReadDefaults(ctx, tx.broker.State())
	if err != nil {
		return err
	}
	if current.Version != read.Version {
		return fmt.Errorf("%w: the defaults of topics have changed", catalog.ErrConflict)
	}
	return nil
}

func (r Definition) inheritsPolicy() bool {
	_, set := r.Own[cleanupConfig]
	return r.exists() && !set
}

// defaultAge is that of the topic prefix's retention rule, or 0 if it needs none. The default policy
// does not suspend it, because a topic can set another policy and inherit the age.
func defaultAge(d topic.Defaults) time.Duration {
	return overrides{retentionConfig: d.Configs[retentionConfig]}.age()
}

func copyDefaults(d topic.Defaults) topic.Defaults {
	out := topic.Defaults{Configs: overrides{}, Sent: overrides{}}
	maps.Copy(out.Configs, d.Configs)
	maps.Copy(out.Sent, d.Sent)
	return out
}

// withRule returns the defaults, given the age of the topic prefix's rule or 0. A rule that strandline
// retention has set is like a static config of Kafka: a request that replaces all defaults leaves it.
func withRule(d topic.Defaults, age time.Duration) topic.Defaults {
	if defaultAge(d) == age {
		return d
	}
	d = copyDefaults(d)
	delete(d.Configs, retentionConfig)
	delete(d.Sent, retentionConfig)
	return d
}

// applyToDefaults returns a changed copy, or the kind of error that Kafka returns.
func (a Alteration) applyToDefaults(d topic.Defaults) (topic.Defaults, error) {
	if a.Replace {
		kept := overrides(d.Configs).keptOnReplace()
		d = topic.Defaults{Configs: kept, Sent: kept}
	}
	d = copyDefaults(d)
	for _, c := range a.Changes {
		name, known := configWithDefault(c.Name)
		if c.Op == ResetConfig {
			delete(d.Configs, name)
			delete(d.Sent, name)
			continue
		}
		if !known {
			return d, fmt.Errorf("%w: %.64s cannot be changed for the cluster; use a default of topics, such as log.retention.ms or message.max.bytes, or a writer's flags", broker.ErrInvalid, c.Name)
		}
		change := ConfigChange{name, c.Value, c.Op}
		if err := checkOperations([]ConfigChange{change}); err != nil {
			return d, err
		}
		if advice := changeDefault(d.Configs, change); advice != "" {
			return d, fmt.Errorf("%w: %s=%.64s: %s", broker.ErrInvalid, c.Name, c.Value, advice)
		}
		d.Sent[name] = d.Configs[name]
		if c.Op == SetConfig && len(c.Value) <= maxSentBytes {
			d.Sent[name] = c.Value
		}
	}
	if least, most := overrides(d.Configs).lags(); least > most {
		return d, fmt.Errorf("%w: %s=%d: use a whole number from 0 to %d, or raise %s",
			broker.ErrInvalid, configs[topic.MinLagConfig].broker, least, most, configs[topic.MaxLagConfig].broker)
	}
	return d, nil
}

// maxSentBytes keeps padding out of a record that every lookup of a topic reads.
const maxSentBytes = 64

// changeDefault is overrides.change with the range of log.retention.ms, in which every negative value
// means forever. Kafka refuses 0 there, which would delete the records of all topics.
func changeDefault(o overrides, c ConfigChange) (advice string) {
	if c.Name != retentionConfig {
		return o.change(c)
	}
	value, ok := longs(math.MinInt64).parse(strings.TrimSpace(c.Value))
	if !ok || value == "0" {
		return "use a positive number of milliseconds, or -1 for forever"
	}
	if strings.HasPrefix(value, "-") {
		value = "-1"
	}
	o[c.Name] = value
	return ""
}

// configWithDefault returns the topic config whose default is in a broker config.
func configWithDefault(brokerName string) (name string, ok bool) {
	if brokerName == protectionConfig {
		return protectionConfig, true
	}
	for name, spec := range configs {
		if spec.broker != "" && spec.broker == brokerName {
			return name, true
		}
	}
	return "", false
}
