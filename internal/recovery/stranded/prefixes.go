package stranded

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const (
	prefixKeys = statetable.Deleted + "prefix/"
	// mergedKey replaces the records of old prefixes. It sorts after them, so a listing misses neither.
	mergedKey = prefixKeys + "merged"
	// MaxPrefixes is how many records of prefixes MergePrefixes leaves. Salvage lists them for each append.
	MaxPrefixes = 256
)

// prefixKey has a prefix's length and Hash.
func prefixKey(prefix string) string {
	return prefixKeys + strconv.Itoa(len(prefix)) + "-" + Hash(prefix)
}

func matchesKey(stream, key string) bool { return key == prefixKey(prefixFor(stream, key)) }

// prefixFor shortens a name to the length that a prefix's key has.
func prefixFor(stream, key string) string {
	length, _, _ := strings.Cut(key[len(prefixKeys):], "-")
	n, _ := strconv.Atoi(length) // an invalid key then matches nothing
	return stream[:min(max(n, 0), len(stream))]
}

// byShard is the record of a prefix: one Deletion for each shard of an epoch.
type byShard []Deletion

func decodeByShard(stored *catalog.StateRecord) (b byShard, _ error) {
	if err := json.Unmarshal(stored.Value, &b); err != nil || len(b) == 0 {
		return nil, unreadable(stored.Key, cmp.Or(err, errors.New("it lists no shard")))
	}
	return b, nil
}

func (b byShard) epoch() segment.Epoch {
	return slices.MinFunc(b, func(x, y Deletion) int { return cmp.Compare(x.Epoch, y.Epoch) }).Epoch
}

// merge relies on an epoch having no rows until all shards of the previous one are closed.
func (b byShard) merge(o byShard) byShard {
	switch {
	case len(b) == 0:
		return o
	case len(b) == len(o):
		merged := make(byShard, len(b))
		for i := range b {
			merged[i] = b[i].Merge(o[i])
		}
		return merged
	case b.epoch() > o.epoch():
		return b
	case b.epoch() == o.epoch() && !b.beforeEpoch():
		return b
	}
	return o
}

// beforeEpoch reports whether no shard of the record's epoch had a writer yet.
func (b byShard) beforeEpoch() bool {
	return !slices.ContainsFunc(b, func(d Deletion) bool { return d != Deletion{Epoch: b[0].Epoch} })
}

func (b byShard) put(key string, version int64) catalog.StateChange {
	value, _ := json.Marshal(b) // no field can fail to encode
	return catalog.StateChange{Key: key, Value: value, Expect: version}
}

func (d *Deleted) addPrefixes(ctx context.Context, state catalog.StateStore, stream string) error {
	records, err := catalog.AllState(ctx, state, prefixKeys)
	if err != nil {
		return err
	}
	return d.addMatching(records, stream)
}

func (d *Deleted) addMatching(prefixes []catalog.StateRecord, stream string) error {
	for i := range prefixes {
		into := &d.Deletion
		if key := prefixes[i].Key; key == mergedKey {
			into = &d.Possible
		} else if !matchesKey(stream, key) {
			continue
		}
		b, err := decodeByShard(&prefixes[i])
		if err != nil {
			return err
		}
		*into = into.Merge(b[segment.ShardOf(stream, uint32(len(b)))])
	}
	return nil
}

// RecordPrefix records the delete of all streams with a prefix, including those that the catalog
// does not have. Its queries do not depend on the number of streams or shards.
func RecordPrefix(ctx context.Context, cat catalog.Catalog, prefix string) error {
	now, err := presentTerms(ctx, cat)
	if err != nil {
		return notRecorded(err)
	}
	if !slices.ContainsFunc(now, func(d Deletion) bool { return d.Epoch > 1 || d.Term > 1 }) {
		return nil // there is no earlier term
	}
	return now.addTo(ctx, cat, prefixKey(prefix))
}

// addTo merges b into a stored record.
func (b byShard) addTo(ctx context.Context, state catalog.StateStore, key string) error {
	return notRecorded(statetable.Update(ctx, state, key, func(stored *byShard, exists bool) (bool, error) {
		if exists && len(*stored) == 0 {
			return false, statetable.Unreadable(key)
		}
		*stored = stored.merge(b)
		return true, nil
	}))
}

// presentTerms returns deletions that cover every term before the present one.
func presentTerms(ctx context.Context, cat catalog.Catalog) (byShard, error) {
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := cat.Chains(ctx)
	now := byShard{{}}
	for i := range epochs {
		t := &epochs[i]
		now = slices.Repeat(byShard{{Epoch: t.Epoch}}, int(t.Shards))
		for j := range rows {
			if row := &rows[j]; row.Epoch == t.Epoch && row.Closed {
				now[row.Shard].Epoch++
			} else if row.Epoch == t.Epoch {
				now[row.Shard].Term = row.Term
			}
		}
		if t.State != catalog.TopologyClosed && now.epoch() == t.Epoch {
			break
		}
	}
	return now, err
}

// MergePrefixes merges the oldest records of prefixes into one, unless a disk is outstanding.
func MergePrefixes(ctx context.Context, cat catalog.Catalog) error {
	records, err := catalog.AllState(ctx, cat, prefixKeys)
	if err != nil || len(records) <= MaxPrefixes {
		return err
	}
	if disks, err := OutstandingDisks(ctx, cat); err != nil || disks.Any() {
		return err
	}
	var merged byShard
	var version int64
	if last := records[len(records)-1]; last.Key == mergedKey {
		if merged, err = decodeByShard(&last); err != nil {
			return err
		}
		records, version = records[:len(records)-1], last.Version
	}
	slices.SortStableFunc(records, func(a, b catalog.StateRecord) int { return a.Updated.Compare(b.Updated) })
	for batch := range slices.Chunk(records[:len(records)-MaxPrefixes+1], catalog.MaxPage-1) {
		var changes []catalog.StateChange
		for i := range batch {
			b, err := decodeByShard(&batch[i])
			if err != nil {
				return err
			}
			merged, changes = merged.merge(b), append(changes, catalog.StateChange{Key: batch[i].Key, Expect: batch[i].Version, Delete: true})
		}
		stored, err := cat.UpdateState(ctx, append(changes, merged.put(mergedKey, version))...)
		if err != nil {
			return err
		}
		version = stored[len(batch)].Version
	}
	return nil
}
