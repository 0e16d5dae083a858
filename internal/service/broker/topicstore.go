package broker

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/core/streamops"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
)

// topicsChangedKey gets a new value with every change of a topic, so that writers poll one record.
const topicsChangedKey = statetable.Kafka + "changed"

// topicRecord is a topic in the state table. The zero value is none.
type topicRecord struct {
	// ID distinguishes a topic from an earlier one of the same name.
	ID              string `json:"id"`
	Partitions      int32  `json:"partitions"`
	MaxMessageBytes int    `json:"max_message_bytes,omitempty"`
	Deleting        bool   `json:"deleting,omitempty"`
	// Pending are the partitions whose rows have yet to be deleted.
	Pending []int32 `json:"pending,omitempty"`

	version int64
}

func (r topicRecord) exists() bool { return r.ID != "" }

func (r topicRecord) checkLive(name string) error {
	if !r.exists() || r.Deleting {
		return noTopic(name)
	}
	return nil
}

func (r topicRecord) checkPartition(p Partition) error {
	if err := r.checkLive(p.Topic); err != nil || 0 <= p.Index && p.Index < r.Partitions {
		return err
	}
	return fmt.Errorf("%w: topic %q has no partition %d", ErrNoTopic, p.Topic, p.Index)
}

func decodeTopic(r *catalog.StateRecord) (topicRecord, error) {
	rec := topicRecord{version: r.Version}
	if json.Unmarshal(r.Value, &rec) != nil || !rec.exists() || checkPartitions(rec.Partitions) != nil {
		return topicRecord{}, fmt.Errorf("%w: state record %q is unreadable; if a newer strandline wrote it, upgrade this process", catalog.ErrCorrupt, r.Key)
	}
	return rec, nil
}

// topics is what a process remembers of topics. RunTopics keeps it current.
type topics struct {
	listener atomic.Pointer[topicListener] // nil until EnableTopics
	prefix   topic.PrefixCache
	listed   atomic.Pointer[map[string]topicRecord] // by the last poll; for catalog outages

	mu         sync.Mutex
	partitions map[Partition]*partition // those that this writer serves

	leaders leaderTable
	readers readerPool
}

func (t *topics) cached(name string) topicRecord {
	if all := t.listed.Load(); all != nil {
		return (*all)[name]
	}
	return topicRecord{}
}

// topicPrefix is empty if no writer has ever started with a Kafka listener.
func (b *Broker) topicPrefix(ctx context.Context) (topic.Prefix, error) {
	return b.topics.prefix.Load(ctx, b.state())
}

// loadTopic returns the zero record if there is no such topic.
func (b *Broker) loadTopic(ctx context.Context, name string) (rec topicRecord, _ error) {
	stored, err := b.state().GetState(ctx, topic.TopicKeys+name)
	if err == nil {
		rec, err = decodeTopic(&stored)
	}
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return rec, fmt.Errorf("look up topic %q: %w", name, err)
	}
	return rec, nil
}

func (b *Broker) listTopics(ctx context.Context) (map[string]topicRecord, error) {
	stored, err := catalog.AllState(ctx, b.state(), topic.TopicKeys)
	all := make(map[string]topicRecord, len(stored))
	for i := 0; err == nil && i < len(stored); i++ {
		all[strings.TrimPrefix(stored[i].Key, topic.TopicKeys)], err = decodeTopic(&stored[i])
	}
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	return all, nil
}

// topicUpdate is one transaction on a topic.
type topicUpdate struct {
	// apply changes the record. Leaving a zero record deletes it.
	apply  func(*topicRecord) error
	rule   *streamops.RuleChange
	dryRun bool
}

// updateTopic returns once the change is also in the bucket's journal.
func (b *Broker) updateTopic(ctx context.Context, name string, u topicUpdate) error {
	for ctx.Err() == nil {
		if err := b.tryUpdateTopic(ctx, name, u); !errors.Is(err, catalog.ErrConflict) {
			return err
		}
	}
	return context.Cause(ctx)
}

func (b *Broker) tryUpdateTopic(ctx context.Context, name string, u topicUpdate) error {
	rec, err := b.loadTopic(ctx, name)
	if err != nil {
		return err
	}
	version := rec.version
	if err := u.apply(&rec); err != nil {
		return err
	}
	changes := []catalog.StateChange{
		{Key: topic.TopicKeys + name, Expect: version, Delete: !rec.exists()},
		{Key: topicsChangedKey, Value: []byte(rand.Text()), Expect: catalog.AnyVersion},
	}
	if rec.exists() {
		changes[0].Value, _ = json.Marshal(rec) // no field can fail to encode
	}
	if rec.Deleting || !rec.exists() {
		changes = append(changes, catalog.StateChange{Key: topic.LossKey(name), Delete: true, Expect: catalog.AnyVersion})
	}
	if u.rule != nil {
		change, err := b.streams.PrepareRule(ctx, *u.rule)
		if err == nil {
			changes = append(changes, change)
		} else if !errors.Is(err, streamops.ErrNoRule) {
			return err
		}
	}
	if u.dryRun {
		return nil
	}
	defer b.topics.close(func(p Partition, _ *partition) bool { return p.Topic == name })
	return journal.Batch(ctx, func(ctx context.Context) error {
		_, err := b.state().UpdateState(ctx, changes...)
		return err
	})
}
