package rebuild

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const restoredOffsetsNote = "Group offsets are those last saved in the bucket, by an auditor (every 5 minutes) or a writer that stopped cleanly. Any later commits are undone, and consumers then read those records again."

// commits is a record of a group's offsets in one topic.
type commits struct {
	key, topic string
	topic.Commits
}

// advanceCommits moves restored offsets past deleted records. The journal's commits can be older
// than its trims, so a group that was caught up would be out of range, and might reset to the end.
func (r *run) advanceCommits(ctx context.Context, cat catalog.Catalog) error {
	finder := topic.Finder{Catalog: cat, Classes: r.Classes, Prefix: topic.Prefix(r.state[topic.PrefixKey])}
	records, starts := r.restoredCommits(), map[string]*int64{}
	for _, c := range records {
		for i := range c.Partitions {
			starts[finder.Prefix.Stream(c.topic, i)] = new(int64)
		}
	}
	err := each(ctx, r.Concurrency, slices.Sorted(maps.Keys(starts)), func(ctx context.Context, stream string) (err error) {
		if r.hasOnlyForgottenRows(stream) { // they have no offsets in this topic
			return nil
		}
		if *starts[stream], err = finder.DeletedBefore(ctx, stream); objread.IsLost(err) {
			return nil // damage must not stop a rebuild
		}
		return err
	})
	if err != nil {
		return err
	}
	return each(ctx, r.Concurrency, records, func(ctx context.Context, c commits) error {
		changed, transactional := c.advance(func(i int32) int64 { return *starts[finder.Prefix.Stream(c.topic, i)] })
		if group, _ := topic.SplitCommitKey(c.key); transactional {
			r.note("Group %q skips deleted records of topic %q. If an undone transaction had processed them, its results are lost.", group, c.topic)
		}
		change := c.Put(c.key)
		if !changed || len(change.Value) > catalog.MaxStateValue {
			return nil
		}
		_, err := cat.UpdateState(ctx, change)
		return err
	})
}

// restoredCommits leaves unreadable records for their coordinator to report.
func (r *run) restoredCommits() (records []commits) {
	for _, key := range slices.Sorted(maps.Keys(r.state)) {
		if !strings.HasPrefix(key, topic.CommitKeys) {
			continue
		}
		if c, ok := topic.DecodeCommits(r.state[key]); ok {
			_, name := topic.SplitCommitKey(key)
			records = append(records, commits{key, name, c})
		}
	}
	return records
}

// advance leaves no offset before its partition's start. It also reports whether it moved one of a transaction.
func (c commits) advance(start func(partition int32) int64) (changed, transactional bool) {
	for i, p := range c.Partitions {
		if p.Offset >= 0 && p.Offset < start(i) {
			c.Partitions[i], changed = topic.CommittedOffset{Offset: start(i), LeaderEpoch: -1, Metadata: p.Metadata, Order: p.Order}, true
			transactional = transactional || p.Transaction != 0
		}
	}
	return changed, transactional
}
