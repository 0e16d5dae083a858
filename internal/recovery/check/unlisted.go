package check

import (
	"context"
	"slices"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// UnlistedItem is a live object that a bucket has, and omits from its listings.
type UnlistedItem struct {
	Key    string `json:"key"`
	Bucket string `json:"bucket"`
}

// listingNotes is what a walk keeps of a primary bucket's listing. It does not grow with the rows.
type listingNotes struct {
	lacked  []string // the objects with rows that the catalog names, and the listing does not
	records []string // the listed objects that hold no rows
}

func (n *listingNotes) note(f seen) {
	if f.listed == nil {
		n.lacked = append(n.lacked, f.key)
		return
	}
	if f.refs != nil {
		return
	}
	k, err := segment.ParseKey(f.key)
	if holdsRows := k.Kind == segment.KeySlot || k.Kind == segment.KeyStream || k.Kind == segment.KeyPack; err == nil && !holdsRows {
		n.records = append(n.records, f.key)
	}
}

// findUnlisted reports the live objects that the walk's listing lacked, unless they were written or deleted since.
func (w *walk) findUnlisted(ctx context.Context, at place, notes *listingNotes) error {
	if !at.deciding {
		return nil
	}
	slices.Sort(notes.records)
	records, err := w.expectedRecords(ctx, at, notes.records)
	if err != nil {
		return err
	}
	keys := slices.DeleteFunc(slices.Concat(notes.lacked, records), func(key string) bool {
		_, listed := slices.BinarySearch(notes.records, key)
		return listed || w.passed[at.store.Name()+" "+key]
	})
	slices.Sort(keys)
	omitted, err := confirmOmitted(ctx, objcopy.Search{Store: at.store, Concurrency: w.cfg.Concurrency}, slices.Compact(keys))
	for _, o := range omitted {
		add(&w.report.Unlisted, &w.report.UnlistedTotal, w.cfg.MaxFindings, UnlistedItem{Key: o.Key, Bucket: at.store.Name()})
	}
	return err
}

// expectedRecords returns the keys without rows that a bucket may have, given those that it lists.
func (w *walk) expectedRecords(ctx context.Context, at place, listed []string) ([]string, error) {
	keys, err := w.recordKeys(ctx)
	if err != nil {
		return nil, err
	}
	keys = append(keys, segment.StampKey())
	for _, key := range listed {
		if k, _ := segment.ParseKey(key); k.Kind == segment.KeyTrim && k.N > 1 {
			keys = append(keys, segment.TrimKey(k.Chain, k.N-1))
		}
	}
	if at.class != string(segment.ClassStandard) {
		return keys, nil
	}
	entries, err := w.journalKeys(ctx, at, listed)
	return append(keys, entries...), err
}

// confirmOmitted returns the objects that are in the same version before and after a new listing that lacks them.
// A record that was replaced, or deleted and written again, proves nothing about that listing.
func confirmOmitted(ctx context.Context, bucket objcopy.Search, keys []string) ([]objstore.Info, error) {
	existing, err := bucket.Lookup(ctx, keys)
	if err != nil {
		return nil, err
	}
	before, names := map[string]objstore.Info{}, make([]string, len(existing))
	for i, o := range existing {
		before[o.Key], names[i] = o, o.Key
	}
	if names, err = bucket.Confirm(ctx, "", names); err != nil {
		return nil, err
	}
	after, err := bucket.Lookup(ctx, names)
	return slices.DeleteFunc(after, func(o objstore.Info) bool {
		return o.ETag != before[o.Key].ETag || !o.Modified.Equal(before[o.Key].Modified)
	}), err
}
