package topics

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
)

const topicsChangedKey = topic.ChangedKey

// Definition is a topic in the state table. The zero value is none.
type Definition struct {
	// ID distinguishes a topic from an earlier one of the same name.
	ID              string `json:"id"`
	Partitions      int32  `json:"partitions"`
	MaxMessageBytes int    `json:"max_message_bytes,omitempty"`
	Deleting        bool   `json:"deleting,omitempty"`
	// Pending are the partitions whose rows have yet to be deleted.
	Pending []int32 `json:"pending,omitempty"`
	// Own are the configs that are set on the topic. They are dropped when release 0.3.0 changes it, so
	// MaxMessageBytes repeats one of them.
	Own overrides `json:"configs,omitempty"`
	// Configs are those that apply: Own, and the cluster's defaults for the others.
	Configs overrides `json:"-"`
	// Factors are dropped when release 0.4.0 changes the topic, which only makes them read back as 1.
	Factors Factors `json:"replicas,omitempty"`
	// WasCompacted tells salvage that gaps may stand for replaced records, and not only for aborted ones.
	WasCompacted bool             `json:"was_compacted,omitempty"`
	Import       importwire.State `json:"import,omitzero"`
	// Unclaimed are the partitions, in order, that accept no imported record yet; see claimPartitions.
	Unclaimed []int32 `json:"unclaimed,omitempty"`
	// ImportChecked has the offsets of an importwire.Checkpoint. They are dropped when release 0.5.0 changes
	// the topic, which only makes an importer compare more.
	ImportChecked []int64 `json:"import_checked,omitempty"`

	version  int64
	defaults topic.Defaults // also in the result of a lookup that found no topic
}

func (r Definition) exists() bool { return r.ID != "" }

func (r Definition) sameVersion(other *Definition) bool {
	return other != nil && r.ID == other.ID && r.version == other.version
}

func (r Definition) checkLive(name string) error {
	if !r.exists() || r.Deleting {
		return noTopic(name)
	}
	return nil
}

// CheckPartition returns ErrNoTopic unless the topic is live and has the partition.
func (r Definition) CheckPartition(p Partition) error {
	if err := r.checkLive(p.Topic); err != nil || 0 <= p.Index && p.Index < r.Partitions {
		return err
	}
	return fmt.Errorf("%w: topic %q has no partition %d", ErrNoTopic, p.Topic, p.Index)
}

func decodeTopic(r catalog.StateRecord, defaults topic.Defaults) (Definition, error) {
	rec := Definition{version: r.Version, defaults: defaults}
	if r.Version == 0 {
		return rec, nil
	}
	if json.Unmarshal(r.Value, &rec) != nil || !rec.exists() || checkPartitions(rec.Partitions) != nil {
		return Definition{}, statetable.Unreadable(r.Key)
	}
	rec.Configs = defaults.Effective(rec.Own)
	return rec, nil
}

// Cached is Definition as of the last poll.
func (s *Service) Cached(name string) Definition { return s.LastDirectory().ByName[name] }

// Definition returns a record without an ID if there is no such topic.
func (s *Service) Definition(ctx context.Context, name string) (rec Definition, _ error) {
	stored, defaults, err := topic.Read(ctx, s.broker.State(), name)
	if err == nil {
		rec, err = decodeTopic(stored[topic.TopicKeys+name], defaults)
	}
	if err != nil {
		return rec, fmt.Errorf("look up topic %q: %w", name, err)
	}
	return rec, nil
}

// DefinitionsOf is Definition for many names, with one query.
func (s *Service) DefinitionsOf(ctx context.Context, names []string) (map[string]Definition, error) {
	defined := map[string]Definition{}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return len(name) > topic.MaxName })
	if len(names) == 0 {
		return defined, nil
	}
	slices.Sort(names)
	names = slices.Compact(names)
	stored, defaults, err := topic.Read(ctx, s.broker.State(), names...)
	for i := 0; err == nil && i < len(names); i++ {
		defined[names[i]], err = decodeTopic(stored[topic.TopicKeys+names[i]], defaults)
	}
	if err != nil {
		return nil, fmt.Errorf("look up topics: %w", err)
	}
	return defined, nil
}

// Definitions returns every topic by name, including those that are being deleted.
func (s *Service) Definitions(ctx context.Context) (map[string]Definition, error) {
	stored, defaults, err := topic.List(ctx, s.broker.State())
	all := make(map[string]Definition, len(stored))
	for i := 0; err == nil && i < len(stored); i++ {
		all[strings.TrimPrefix(stored[i].Key, topic.TopicKeys)], err = decodeTopic(stored[i], defaults)
	}
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	return all, nil
}

// topicUpdate is one transaction on a topic.
type topicUpdate struct {
	// apply changes the record. Leaving a zero record deletes it.
	apply  func(*Definition) error
	dryRun bool
	// resumable selects journal.BatchResumable.
	resumable bool
}

// updateTopic returns once the change is also in the bucket's journal.
func (s *Service) updateTopic(ctx context.Context, name string, u topicUpdate) error {
	return statetable.Retry(ctx, func() error { return s.tryUpdateTopic(ctx, name, u) })
}

func (s *Service) tryUpdateTopic(ctx context.Context, name string, u topicUpdate) error {
	rec, err := s.Definition(ctx, name)
	if err != nil {
		return err
	}
	version, before := rec.version, rec.Partitions
	if err := u.apply(&rec); err != nil {
		return err
	}
	var count partitionCount
	if n := int(rec.Partitions - before); n > 0 {
		if err := count.check(ctx, s, name, n); err != nil {
			return err
		}
		count.added = n
		rec.addUnclaimed(before)
	}
	changes := append(rec.changes(name, version), count.announce(s))
	if u.dryRun {
		return nil
	}
	defer s.close(func(p Partition, _ *partition) bool { return p.Topic == name })
	batch := journal.Batch
	if u.resumable {
		batch = journal.BatchResumable
	}
	return batch(ctx, func(ctx context.Context) error {
		_, err := s.broker.State().UpdateState(ctx, changes...)
		return err
	})
}

// resumeJournal records the changes of some topics whose requests failed after the commit. It includes
// the defaults, because a topic that drops a config relies on them.
func (s *Service) resumeJournal(ctx context.Context, names ...string) error {
	return journal.Resume(ctx, s.broker.State(), func(key string) bool {
		if key == topic.DefaultsKey {
			return len(names) > 0
		}
		name, ok := strings.CutPrefix(key, topic.TopicKeys)
		return ok && slices.Contains(names, name)
	})
}

// changes replaces a version of a topic's record with r.
func (r Definition) changes(name string, version int64) []catalog.StateChange {
	changes := []catalog.StateChange{{Key: topic.TopicKeys + name, Expect: version, Delete: !r.exists()}}
	if r.exists() {
		changes[0].Value, _ = json.Marshal(r) // no field can fail to encode
	}
	if r.Deleting || !r.exists() {
		changes = append(changes, catalog.StateChange{Key: topic.LossKey(name), Delete: true, Expect: catalog.AnyVersion})
	}
	return changes
}

func (s *Service) announceChange() catalog.StateChange {
	return catalog.StateChange{Key: topicsChangedKey, Value: []byte(s.broker.Options().NewID()), Expect: catalog.AnyVersion}
}
