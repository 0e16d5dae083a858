package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// The error kinds of topics. Operations also return access.ErrForbidden, localtier.ErrNotOwner (see
// chainread.Moved and chainread.LogStopped), and the errors of the reader and the catalog.
var (
	ErrNoTopic       = errors.New("no such topic or partition")
	ErrTopicName     = topic.ErrName
	ErrTopicExists   = errors.New("the topic already exists")
	ErrTopicDeleting = errors.New("the topic is being deleted")
	ErrPartitions    = errors.New("invalid partition count")
	ErrTopicConfig   = errors.New("invalid topic config")
	ErrCompacted     = errors.New("the topic is compacted")
	ErrRuleLimit     = streamops.ErrRuleLimit
	ErrOffsetRange   = errors.New("offset out of range")
	ErrNoLeader      = errors.New("no writer with a Kafka listener serves the shard")
)

// MaxPartitions bounds a topic's record and its part of a metadata response.
const MaxPartitions = 10_000

// Topic is a topic with its effective configs, by name.
type Topic struct {
	Name       string
	ID         UUID
	Partitions int32
	Factors    Factors
	Configs    []TopicConfig
	Deleting   bool // only in the result of Topics
	Import     importwire.State
	// ImportChecked is as in Definition.
	ImportChecked []int64
}

// Partition names a partition.
type Partition struct {
	Topic string
	Index int32
}

func noTopic(name string) error {
	return fmt.Errorf("%w: %.200q; see strandline topics list", ErrNoTopic, name)
}

func checkPartitions(n int32) error {
	if n < 1 || n > MaxPartitions {
		return fmt.Errorf("%w: %d; use 1 to %d", ErrPartitions, n, MaxPartitions)
	}
	return nil
}

// Topic returns one topic.
func (s *Session) Topic(ctx context.Context, name string) (Topic, error) {
	return s.Describer(ctx, []string{name})(name)
}

// Describer returns Topic for some names. All its calls share two queries.
func (s *Session) Describer(ctx context.Context, names []string) func(name string) (Topic, error) {
	readTopics := sync.OnceValues(func() (map[string]Definition, error) { return s.DefinitionsOf(ctx, names) })
	readRules := sync.OnceValues(func() (catalog.PrefixRules, error) { return s.broker.Parts().Streams.Rules(ctx) })
	return func(name string) (Topic, error) {
		prefix, err := s.authorizeTopic(ctx, name, toDescribeConfigs)
		if err != nil {
			return Topic{}, err
		}
		defined, err := readTopics()
		if err = cmp.Or(err, defined[name].checkLive(name)); err != nil {
			return Topic{}, err
		}
		rules, err := readRules()
		return defined[name].describe(name, prefix.Streams(name), rules), err
	}
}

// Topics lists by name the topics of which the caller may use a partition.
func (s *Session) Topics(ctx context.Context) (out []Topic, _ error) {
	grant, err := s.caller.Grant(toDescribeConfigs)
	if err != nil {
		return nil, err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	all, err := s.Definitions(ctx)
	if err != nil {
		return nil, err
	}
	rules, err := s.broker.Parts().Streams.Rules(ctx)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if grant.Allows(broker.OnAnyPartition(prefix, name)) {
			out = append(out, all[name].describe(name, prefix.Streams(name), rules))
		}
	}
	return out, err
}

// AddPartitions raises a topic's partition count to total.
func (s *Session) AddPartitions(ctx context.Context, name string, total int32, dryRun bool) error {
	if _, err := s.authorizeTopic(ctx, name, toAddPartitions); err != nil {
		return err
	}
	return s.changeTopic(ctx, name, fmt.Sprintf("partitions set to %d", total), topicUpdate{dryRun: dryRun, apply: func(rec *Definition) error {
		if total <= rec.Partitions {
			return fmt.Errorf("%w: topic %q already has %s; the count can only rise", ErrPartitions, name, printable.Count(int(rec.Partitions), "partition"))
		}
		rec.Partitions = total
		return checkPartitions(total)
	}})
}

// Reconfigure is AlterTopic, and then AddPartitions unless the count is -1 or the current one. It
// changes nothing if either is invalid, and refuses to reset an unknown config. The configs may include FactorSetting.
func (s *Session) Reconfigure(ctx context.Context, name string, configs map[string]*string, partitions int32) (Topic, error) {
	if _, err := s.authorizeTopic(ctx, name, adminToken); err != nil {
		return Topic{}, err
	}
	configs, factor, err := splitFactor(configs)
	if err != nil {
		return Topic{}, err
	}
	for _, config := range slices.Sorted(maps.Keys(configs)) {
		if _, known := specOf(config); !known {
			return Topic{}, fmt.Errorf("%w: %.64s: %s", ErrTopicConfig, config, unknownConfig)
		}
	}
	t, err := s.Topic(ctx, name)
	grows := partitions != -1 && partitions != t.Partitions
	if err == nil && grows {
		err = s.AddPartitions(ctx, name, partitions, true)
	}
	if err == nil && (len(configs) > 0 || !grows) { // this also journals an earlier attempt
		err = s.AlterTopic(ctx, name, configs, false)
	}
	if err == nil && grows {
		err = s.AddPartitions(ctx, name, partitions, false)
	}
	if err == nil && factor != 0 {
		err = s.setFactor(ctx, name, factor)
	}
	if err != nil {
		return Topic{}, err
	}
	return s.Topic(ctx, name)
}

// changeTopic is updateTopic for a topic that must exist, and records the event.
func (s *Session) changeTopic(ctx context.Context, name, detail string, u topicUpdate) error {
	if err := s.caller.CheckChange(); err != nil {
		return err
	}
	apply := u.apply
	u.apply = func(rec *Definition) error {
		if err := rec.checkLive(name); err != nil {
			return err
		}
		return apply(rec)
	}
	u.resumable = true
	if u.dryRun {
		return s.updateTopic(ctx, name, u)
	}
	event := broker.Outcome{Kind: "topic-change", Subject: name, Detail: detail}
	err := s.caller.RecordChange(ctx, event, func(ctx context.Context) error { return s.updateTopic(ctx, name, u) })
	if errors.Is(err, ErrPartitions) { // a failed attempt may have added them
		return cmp.Or(s.resumeJournal(ctx, name), err)
	}
	return err
}

// reserved reports whether Kafka uses a name for its own state.
func reserved(name string) bool {
	return name == "__consumer_offsets" || name == "__transaction_state" || name == "__share_group_state" || name == "__cluster_metadata"
}

func reservedName(name string) error {
	return fmt.Errorf("%w %q: Kafka reserves it for an internal topic; use another name", ErrTopicName, name)
}
