package streamops

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// ErrProtected refuses a request to delete protected data.
var ErrProtected = errors.New("deletion protection is on")

// ProtectionConfig is the name of a topic config, and of its default for the cluster.
const ProtectionConfig = "deletion.protection"

// RepartitionSuffix ends the names of the topics in which Kafka Streams keeps intermediate records.
const RepartitionSuffix = "-repartition"

// Protection decides which deletes are refused. Each request reads it from the catalog once, before
// its first change. The later steps do not check again, so a deletion that has begun is completed.
// Retention and compaction never check it.
type Protection struct {
	prefixes []string
	topics   topic.Prefix
}

// TopicProtection is what a topic's record and the defaults contribute to a decision.
type TopicProtection struct {
	Name     string            `json:"-"`
	Defaults topic.Defaults    `json:"-"`
	Own      map[string]string `json:"configs"`
	Deleting bool              `json:"deleting"`
}

// Protects reports whether configs turn the protection on.
func Protects(configs map[string]string) bool { return configs[ProtectionConfig] == "true" }

// ReadProtection makes one query.
func ReadProtection(ctx context.Context, state catalog.StateStore) (Protection, error) {
	stored, err := statetable.GetStates(ctx, state, []string{protectedKey, topic.PrefixKey})
	if err != nil {
		return Protection{}, uncheckedProtection(err)
	}
	p := Protection{topics: topic.Prefix(stored[topic.PrefixKey].Value)}
	if err := statetable.Decode(stored[protectedKey], &p.prefixes); err != nil {
		return Protection{}, uncheckedProtection(err)
	}
	return p, nil
}

// CheckTopic returns ErrProtected unless a topic may be deleted.
func (p Protection) CheckTopic(t TopicProtection) error {
	if t.Deleting {
		return nil
	}
	for _, prefix := range p.prefixes {
		if p.matchesTopic(prefix, t.Name) {
			return protectedPrefix(prefix)
		}
	}
	return t.checkConfig()
}

// CheckRecords returns ErrProtected unless Kafka's DeleteRecords may trim a partition.
func (p Protection) CheckRecords(t TopicProtection, partition int32) error {
	// Kafka Streams has no other retention for these topics. A protection of all topics therefore
	// leaves its requests alone, or they would grow forever.
	intermediate := strings.HasSuffix(t.Name, RepartitionSuffix)
	if intermediate {
		t.Defaults = topic.Defaults{}
	}
	stream := p.topics.Stream(t.Name, partition)
	for _, prefix := range p.prefixes {
		exempt := intermediate && strings.HasPrefix(string(p.topics), prefix)
		if strings.HasPrefix(stream, prefix) && !exempt {
			return protectedPrefix(prefix)
		}
	}
	return t.checkConfig()
}

// CheckStreamUnprotected returns ErrProtected unless a stream may be trimmed or deleted.
func CheckStreamUnprotected(ctx context.Context, state catalog.StateStore, stream string) error {
	p, err := ReadProtection(ctx, state)
	if err != nil {
		return err
	}
	if err := CheckOutside(p.prefixes, stream); err != nil {
		return err
	}
	name, _, isPartition := p.topics.Parse(stream)
	if !isPartition {
		return nil
	}
	stored, defaults, err := topic.Read(ctx, state, name)
	if err != nil {
		return uncheckedProtection(err)
	}
	record, exists := stored[topic.TopicKeys+name]
	if !exists {
		return nil
	}
	return checkStoredTopic(name, record, defaults)
}

// CheckPrefixesUnprotected returns ErrProtected if a delete of the prefixes could match a protected
// stream. That stream need not be in the catalog, because all its rows may be unpublished.
func CheckPrefixesUnprotected(ctx context.Context, state catalog.StateStore, toDelete []string) error {
	p, err := ReadProtection(ctx, state)
	if err != nil {
		return err
	}
	var amongTopics []string
	for _, requested := range toDelete {
		for _, prefix := range p.prefixes {
			if prefixesOverlap(requested, prefix) {
				return protectedPrefix(prefix)
			}
		}
		if p.topics != "" && prefixesOverlap(requested, string(p.topics)) {
			amongTopics = append(amongTopics, requested)
		}
	}
	if len(amongTopics) == 0 {
		return nil
	}
	return p.checkMatchingTopics(ctx, state, amongTopics)
}

func (p Protection) checkMatchingTopics(ctx context.Context, state catalog.StateStore, toDelete []string) error {
	stored, defaults, err := topic.List(ctx, state)
	if err != nil {
		return uncheckedProtection(err)
	}
	for _, record := range stored {
		name := strings.TrimPrefix(record.Key, topic.TopicKeys)
		for _, requested := range toDelete {
			if !p.matchesTopic(requested, name) {
				continue
			}
			if err := checkStoredTopic(name, record, defaults); err != nil {
				return err
			}
		}
	}
	return nil
}

// matchesTopic reports whether a prefix can match a partition of a topic.
func (p Protection) matchesTopic(prefix, name string) bool {
	if named, _, isPartition := p.topics.Parse(prefix); isPartition {
		return named == name
	}
	return strings.HasPrefix(p.topics.Streams(name), prefix)
}

func prefixesOverlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

func checkStoredTopic(name string, record catalog.StateRecord, defaults topic.Defaults) error {
	t := TopicProtection{Name: name, Defaults: defaults}
	if err := statetable.Decode(record, &t); err != nil {
		return uncheckedProtection(err)
	}
	return t.checkConfig()
}

func (t TopicProtection) checkConfig() error {
	if t.Deleting || !Protects(t.Defaults.Effective(t.Own)) {
		return nil
	}
	origin := ""
	if !Protects(t.Own) {
		origin = " by the cluster's default"
	}
	return fmt.Errorf("%w for topic %q%s, so nothing was deleted; to turn it off, run strandline topics alter %s --set %s=false",
		ErrProtected, t.Name, origin, t.Name, ProtectionConfig)
}

func protectedPrefix(prefix string) error {
	return fmt.Errorf("%w for prefix %q, so nothing was deleted; to turn it off, run strandline retention unprotect %q", ErrProtected, prefix, prefix)
}

func uncheckedProtection(cause error) error {
	return fmt.Errorf("cannot read the deletion protection: %w", cause)
}

// CheckOutside returns ErrProtected if a stream has one of the protected prefixes.
func CheckOutside(protected []string, stream string) error {
	for _, prefix := range protected {
		if strings.HasPrefix(stream, prefix) {
			return protectedPrefix(prefix)
		}
	}
	return nil
}
