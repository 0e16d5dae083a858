package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

// leastOffsetGap tells a gap that a loss or an import left from the records that a takeover dropped.
const leastOffsetGap = 1 << 31

// restoredOffsets are the offsets of all groups in the topics that exist.
type restoredOffsets map[offsetKey]topic.CommittedOffset

func (r *restoredSite) checkKafka(ctx context.Context) error {
	offsets, err := r.readOffsets(ctx)
	if err != nil {
		return err
	}
	liveIDs := map[string]bool{}
	for _, name := range topicNames {
		id, err := r.checkTopic(ctx, name, offsets)
		if err != nil {
			return fmt.Errorf("topic %q: %w", name, err)
		}
		liveIDs[id] = id != ""
	}
	r.checkOnlyCommitted(offsets)
	for _, t := range r.check.txns.all {
		if r.isCommitted(t) {
			r.checkWhole(t, offsets, liveIDs[t.offset.topicID])
		} else if r.start.committed[t] {
			r.violated(ruleBackupAtomic, "%s is undone, although the bucket had its commit before the round", t.name)
		}
	}
	return nil
}

func (r *restoredSite) readOffsets(ctx context.Context) (restoredOffsets, error) {
	records, err := catalog.AllState(ctx, r.catalog, topic.CommitKeys)
	offsets := restoredOffsets{}
	for _, record := range records {
		group, name := topic.SplitCommitKey(record.Key)
		commits, ok := topic.DecodeCommits(record.Value)
		if !ok {
			return nil, fmt.Errorf("%s is stored as %q", record.Key, record.Value)
		}
		for index, offset := range commits.Partitions {
			offsets[offsetKey{group, commits.TopicID, topics.Partition{Topic: name, Index: index}}] = offset
		}
	}
	return offsets, err
}

// checkTopic returns the topic's ID, or "" if it does not exist or is being deleted.
func (r *restoredSite) checkTopic(ctx context.Context, name string, offsets restoredOffsets) (string, error) {
	var def topics.Definition
	record, err := r.catalog.GetState(ctx, topic.TopicKeys+name)
	if err == nil {
		err = json.Unmarshal(record.Value, &def)
	}
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return "", err
	}
	life, exists := r.check.topics.lives[def.ID]
	if !exists || def.Deleting {
		life = unknownLife
	}
	for created := range r.start.created {
		if created.name == name && created.life >= r.end.marked[name] && created.life != life {
			r.violated(ruleBackupTopics, "topic %q was created before the round, and is restored as %q", name, record.Value)
		}
	}
	if def.Deleting {
		return "", nil // the first writer deletes its records
	}
	r.count("a recreated topic", life > 0)
	for _, part := range partitionsOf(name) {
		r.checkOwnRecords(streamOf(part), life)
		if !exists || topic.IsCopying(record.Value) { // an import continues at its source's offsets
			continue
		}
		end, err := topic.Finder{Catalog: r.catalog, Classes: r.classes, Prefix: topic.DefaultPrefix}.End(ctx, streamOf(part))
		if err != nil {
			return "", err
		}
		r.checkOffsetsUnused(streamOf(part), life, end.Next)
		for key, committed := range offsets {
			if key.topicID == def.ID && key.Partition == part && committed.Offset > end.Next {
				r.violated(ruleBackupOffsets, "group %q is at offset %d of %q, which ends at %d", key.group, committed.Offset, streamOf(part), end.Next)
			}
		}
	}
	return def.ID, nil
}

func (r *restoredSite) checkOwnRecords(stream string, life int) {
	for _, row := range r.rows[stream] {
		e := row.entry
		if e == nil || e.life == life {
			continue
		}
		if !r.check.excused(exemptInherited, e.inherited()) {
			r.violated(ruleBackupTopics, "%q at %s of %q belongs to life %d of its topic, but life %d is restored", short(e.payload), e.pos, stream, e.life, life)
			return
		}
	}
}

// checkOffsetsUnused stops at the original's first later gap, beyond which both can issue the same offsets.
func (r *restoredSite) checkOffsetsUnused(stream string, life int, next int64) {
	var previous int64
	for _, e := range r.check.topics.entries[stream] {
		if e.life != life {
			continue
		}
		if e.offset-previous >= leastOffsetGap && !r.start.uploaded[e.id()] {
			return
		}
		if e.offset >= next {
			r.violated(ruleBackupOffsets, "%q continues at offset %d, but the original has %q at %d", stream, next, short(e.payload), e.offset)
			return
		}
		previous = e.offset
	}
}

func (r *restoredSite) isCommitted(t *transaction) bool {
	return t.decision != nil && r.outcomes.Of(t.decision.number) == txn.Committed
}

// checkOnlyCommitted checks the records and offsets that consumers get. A forgotten abort reads as a commit.
func (r *restoredSite) checkOnlyCommitted(offsets restoredOffsets) {
	for _, part := range partitions {
		r.checkNoOldCopies(streamOf(part))
		for _, row := range r.rows[streamOf(part)] {
			t := r.check.model.byPayload[row.payload].transaction()
			if t == nil {
				continue
			}
			r.count("a hidden record", !row.visible)
			if r.outcomes.Of(row.number) == txn.Open {
				r.violated(ruleBackupAtomic, "%s is still open", t.name)
			}
			if row.visible && !r.isCommitted(t) {
				r.violated(ruleBackupAtomic, "%q at %s of %q is visible, but %s is not committed", short(row.payload), row.id.at, row.stream, t.name)
			}
		}
	}
	for key, offset := range offsets {
		if t := r.check.txns.byName[string(offset.Metadata)]; t != nil && !r.isCommitted(t) {
			r.violated(ruleBackupAtomic, "group %q has an offset in %q from %s, which is not committed", key.group, streamOf(key.Partition), t.name)
		}
	}
}

// checkWhole checks a committed transaction. Its offset is required only if that topic exists.
func (r *restoredSite) checkWhole(t *transaction, offsets restoredOffsets, needsOffset bool) {
	r.count("a committed transaction", true)
	for _, record := range t.records {
		if !r.accountsFor(record) {
			r.violated(ruleBackupAtomic, "%s is committed without %q of %q", t.name, short(record.payload), record.stream)
		}
	}
	from := r.check.txns.byName[string(offsets[t.offset].Metadata)]
	lacksOffset := from == nil || from.order < t.order
	if needsOffset && lacksOffset {
		r.violated(ruleBackupAtomic, "%s is committed without its offset in %q", t.name, streamOf(t.offset.Partition))
	}
}

// accountsFor reports whether a record is restored, deleted or rightly cleaned.
func (r *restoredSite) accountsFor(record *record) bool {
	for _, e := range r.check.topics.entries[record.stream] {
		if e.record != record {
			continue
		}
		if r.has[e.id()] || r.end.dead[e.id()] || r.mayOmit(e) {
			return true
		}
	}
	return r.end.removed[record]
}

// checkNoOldCopies applies the condition on which the auditor forgets an abort: no compacted object has
// its rows. A rebuild usually prefers the cleaned copy, but would reveal the rows if it chose the old one.
func (r *restoredSite) checkNoOldCopies(stream string) {
	for _, e := range r.check.topics.entries[stream] {
		d := e.decision
		forgotten := d != nil && !d.wasCommitted && r.outcomes.Of(d.number) == txn.Committed
		if !forgotten || r.end.dead[e.id()] {
			continue
		}
		r.count("a forgotten abort", true)
		for _, object := range r.objects {
			o := r.start.objects[object.Key]
			if o == nil || o.footer.Kind == segment.ObjSlot || o.kept[stream] == nil {
				continue
			}
			if o.kept[stream].has(e.id().got) {
				r.violated(ruleBackupAtomic, "%s stores %q of %q, whose abort is forgotten", object.Key, short(e.payload), stream)
			}
		}
	}
}
