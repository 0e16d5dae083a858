package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// groupOffsets is a group's committed offsets in one topic.
type groupOffsets struct {
	topic.Commits // of all records together

	key      string // of the main record
	records  map[string]topic.Commits
	changed  map[string]bool  // keys of records
	shrunk   map[string]bool  // those of them that have lost an offset
	versions map[string]int64 // also of an earlier topic's records
	paged    bool             // commits go to pages
	updated  time.Time
}

// mergeOffsets takes the main record first. It ignores the records of an earlier topic of that name.
func mergeOffsets(key, topicID string, stored []catalog.StateRecord) (groupOffsets, error) {
	o := groupOffsets{key: key, records: map[string]topic.Commits{}, changed: map[string]bool{}, shrunk: map[string]bool{}, versions: map[string]int64{}}
	o.TopicID, o.Partitions = topicID, map[int32]CommittedOffset{}
	for _, r := range stored {
		c, ok := topic.DecodeCommits(r.Value)
		if !ok {
			return groupOffsets{}, fmt.Errorf("%w: state record %q; upgrade this process, or delete the group", ErrGroupUnreadable, r.Key)
		}
		if o.versions[r.Key] = r.Version; c.TopicID != topicID {
			continue
		}
		maps.Copy(o.Partitions, c.Partitions)
		if o.records[r.Key] = c; r.Updated.After(o.updated) {
			o.updated = r.Updated
		}
	}
	return o, nil
}

func (o groupOffsets) set(index int32, offset CommittedOffset) {
	key := topic.CommitPageKey(o.key, index)
	if _, exists := o.records[key]; !exists && !o.paged {
		key = o.key
	}
	if _, exists := o.records[key]; !exists {
		o.records[key] = topic.Commits{TopicID: o.TopicID, Partitions: map[int32]CommittedOffset{}}
	}
	o.Partitions[index], o.records[key].Partitions[index], o.changed[key] = offset, offset, true
}

func (o groupOffsets) remove(index int32) {
	delete(o.Partitions, index)
	for _, key := range []string{o.key, topic.CommitPageKey(o.key, index)} {
		if _, has := o.records[key].Partitions[index]; has {
			delete(o.records[key].Partitions, index)
			o.changed[key], o.shrunk[key] = true, true
		}
	}
}

// changes stores the changed records. In a group with transactions, other processes write them too,
// so the changes are conditional.
func (o groupOffsets) changes(transactional bool) (all []catalog.StateChange) {
	for _, key := range slices.Sorted(maps.Keys(o.changed)) {
		change := o.records[key].Put(key)
		if transactional {
			forCuts := change
			forCuts.Key, change.Expect = txn.OffsetKey(key), o.versions[key]
			all = append(all, forCuts)
			if o.shrunk[key] {
				all = append(all, deleteRecord(txn.DormantKey(key)))
			}
		}
		all = append(all, change)
	}
	return all
}

// deleteWithCopies deletes a record of offsets, and its copies for cuts.
func deleteWithCopies(key string) []catalog.StateChange {
	return []catalog.StateChange{deleteRecord(key), deleteRecord(txn.OffsetKey(key)), deleteRecord(txn.DormantKey(key))}
}

// liveOffsets returns a group's offsets by topic, with one query. Only those of the targets are valid.
func (c *Coordinator) liveOffsets(ctx context.Context, name string, t *offsetTargets) (map[string]groupOffsets, error) {
	var keys []string
	for _, own := range t.names {
		main := topic.CommitKey(name, own)
		keys = append(keys, main)
		for _, index := range t.indexes[own] {
			keys = append(keys, topic.CommitPageKey(main, index))
		}
	}
	found, err := statetable.GetStates(ctx, c.broker.State(), keys)
	if err != nil {
		return nil, err
	}
	byTopic, stored := map[string][]catalog.StateRecord{}, map[string]groupOffsets{}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		_, own := topic.SplitCommitKey(key)
		byTopic[own] = append(byTopic[own], found[key])
	}
	for _, own := range t.names {
		o, err := mergeOffsets(topic.CommitKey(name, own), t.topics[own].ID, byTopic[own])
		if err != nil {
			return nil, err
		}
		o.paged = t.topics[own].Partitions > topic.CommitPage
		stored[own] = o
	}
	return stored, nil
}

// listedOffsets is all records of one group and topic.
type listedOffsets struct {
	group, topic string
	records      []catalog.StateRecord
}

// in returns the offsets that apply to a topic.
func (l listedOffsets) in(t topics.Definition) (groupOffsets, error) {
	o, err := mergeOffsets(topic.CommitKey(l.group, l.topic), t.ID, l.records)
	if t.Deleting {
		o.Partitions = nil
	}
	return o, err
}

// eachOffsets visits the records with a prefix and a key above after, while visit returns true.
func (c *Coordinator) eachOffsets(ctx context.Context, prefix, after string, visit func(listedOffsets) (bool, error)) error {
	var l listedOffsets
	for more := true; more; {
		page, err := c.broker.State().ListState(ctx, prefix, after, offsetsPage)
		if err != nil {
			return err
		}
		for _, r := range page.Records {
			name, own := topic.SplitCommitKey(r.Key)
			if l.records != nil && (name != l.group || own != l.topic) {
				if more, err := visit(l); err != nil || !more {
					return err
				}
				l.records = nil
			}
			l, after = listedOffsets{name, own, append(l.records, r)}, r.Key
		}
		more = page.More
	}
	if l.records == nil {
		return nil
	}
	_, err := visit(l)
	return err
}

// readOffsets returns all of a group's records by topic.
func (c *Coordinator) readOffsets(ctx context.Context, name string) (map[string]listedOffsets, error) {
	out := map[string]listedOffsets{}
	return out, c.eachOffsets(ctx, topic.CommitKey(name, ""), "", func(l listedOffsets) (bool, error) {
		out[l.topic] = l
		return true, nil
	})
}

// dropOffsets deletes every group's committed offsets in some topics, given their IDs by name. Call it
// inside the journal.Batch that deletes the topics. It can be repeated.
func (c *Coordinator) dropOffsets(ctx context.Context, ids map[string]string) error {
	return statetable.Retry(ctx, func() error { return c.tryDropOffsets(ctx, ids) })
}

// tryDropOffsets reads the offsets before the topics, and deletes only the versions that it read. A
// process that stalls here therefore spares the offsets in a new topic of the same name.
func (c *Coordinator) tryDropOffsets(ctx context.Context, ids map[string]string) error {
	names := slices.Sorted(maps.Keys(ids))
	records, err := c.broker.State().NamedStates(ctx, topic.CommitKeys, names)
	if err != nil || len(records) == 0 {
		return err
	}
	defined, err := c.topics.DefinitionsOf(ctx, names)
	if err != nil {
		return err
	}
	records = slices.DeleteFunc(records, func(r catalog.StateRecord) bool {
		_, name := topic.SplitCommitKey(r.Key)
		return defined[name].ID != ids[name]
	})
	for page := range slices.Chunk(records, offsetsPage) {
		var changes []catalog.StateChange
		for _, r := range page {
			deletes := deleteWithCopies(r.Key)
			deletes[0].Expect = r.Version
			changes = append(changes, deletes...)
		}
		if _, err := c.broker.State().UpdateState(ctx, changes...); err != nil {
			return err
		}
	}
	return nil
}
