package forgotten

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// MergeDeletions bounds the records of deletes that outlive their streams. While no disk is
// outstanding, it moves those older than age into the horizon. The error may be ErrOlderProcess.
func MergeDeletions(ctx context.Context, c catalog.Catalog, now time.Time, age time.Duration) error {
	var old []stranded.Record
	prefixes, err := stranded.EachRecord(ctx, c, func(r stranded.Record) {
		if r.Shards > 0 && now.Sub(r.Updated) >= age {
			old = append(old, r)
		}
	})
	if err == nil && prefixes > stranded.MaxPrefixes {
		err = stranded.MergePrefixes(ctx, c)
	}
	if err == nil && len(old) > 0 {
		err = mergeRecords(ctx, c, old)
	}
	if errors.Is(err, catalog.ErrConflict) { // one was deleted again; the next run continues
		return nil
	}
	return err
}

func mergeRecords(ctx context.Context, c catalog.Catalog, records []stranded.Record) error {
	u, err := beginUpdate(ctx, c)
	if err != nil || u.disks.Any() {
		return err
	}
	for i := range records {
		u.merge(&records[i])
	}
	return u.commit(ctx)
}

// merge replaces a detached record with marks.
func (u *update) merge(r *stranded.Record) {
	key := Prefix + r.Hash[:2]
	if r.Deletion != (stranded.Deletion{}) {
		m := u.mark(key, segment.Chain{Epoch: r.Epoch, Shard: r.Shard}, r.Shards)
		m.Deletion = m.Deletion.Merge(r.Deletion)
	}
	for i := range u.horizon[key] {
		if m := &u.horizon[key][i]; m.Chain.Epoch == r.End.Epoch {
			m.addUnnamed(r.End.Seq - 1)
			u.changed[key] = true
		}
	}
	u.removals = append(u.removals, r.Remove())
}
