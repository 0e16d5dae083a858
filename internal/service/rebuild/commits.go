package rebuild

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// jsonObject keeps the fields that a rebuild does not change.
type jsonObject map[string]json.RawMessage

// commits is a group's record of one topic, as package groups stores it.
type commits struct {
	key, topic string
	fields     jsonObject
	partitions map[int32]jsonObject
}

// advanceCommits moves restored offsets past deleted records. The journal's commits can be older
// than its trims, so a group that was caught up would be out of range, and might reset to the end.
func (r *run) advanceCommits(ctx context.Context, cat catalog.Catalog) error {
	finder := topic.Finder{Catalog: cat, Classes: r.Classes, Prefix: topic.Prefix(r.state[topic.PrefixKey])}
	records, starts := r.restoredCommits(), map[string]*int64{}
	for _, c := range records {
		for i := range c.partitions {
			starts[finder.Prefix.Stream(c.topic, i)] = new(int64)
		}
	}
	err := each(ctx, r.Concurrency, slices.Sorted(maps.Keys(starts)), func(ctx context.Context, stream string) (err error) {
		if *starts[stream], err = finder.DeletedBefore(ctx, stream); errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt) || segment.IsStructural(err) {
			return nil // damage must not stop a rebuild
		}
		return err
	})
	if err != nil {
		return err
	}
	return each(ctx, r.Concurrency, records, func(ctx context.Context, c commits) error {
		value := c.advanced(func(i int32) int64 { return *starts[finder.Prefix.Stream(c.topic, i)] })
		if value == nil || len(value) > catalog.MaxStateValue {
			return nil
		}
		_, err := catalog.StateOf(cat).UpdateState(ctx, catalog.StateChange{Key: c.key, Value: value, Expect: catalog.AnyVersion})
		return err
	})
}

// restoredCommits leaves unreadable records for their coordinator to report.
func (r *run) restoredCommits() (records []commits) {
	for _, key := range slices.Sorted(maps.Keys(r.state)) {
		c := commits{key: key, topic: key[strings.LastIndexByte(key, '/')+1:]}
		if strings.HasPrefix(key, topic.CommitKeys) && json.Unmarshal(r.state[key], &c.fields) == nil && json.Unmarshal(c.fields["partitions"], &c.partitions) == nil {
			records = append(records, c)
		}
	}
	return records
}

// advanced returns the record with no offset before its partition's start, or nil if it has none.
func (c commits) advanced(start func(partition int32) int64) (value []byte) {
	changed := false
	for i, p := range c.partitions {
		if offset, err := strconv.ParseInt(string(p["o"]), 10, 64); err == nil && offset >= 0 && offset < start(i) {
			p["o"], p["e"], changed = strconv.AppendInt(nil, start(i), 10), json.RawMessage("-1"), true
		}
	}
	if changed { // what was decoded cannot fail to encode
		c.fields["partitions"], _ = json.Marshal(c.partitions)
		value, _ = json.Marshal(c.fields)
	}
	return value
}
