package check

import (
	"context"

	"github.com/strandline/strandline/internal/storage/objcopy"
)

// UnlistedItem is a live object that a bucket has, and omits from its listings.
type UnlistedItem struct {
	Key    string `json:"key"`
	Bucket string `json:"bucket"`
}

// findUnlisted reports the live objects that the walk's listing lacked, unless they were uploaded since.
func (w *walk) findUnlisted(ctx context.Context, at place, keys []string) error {
	bucket := objcopy.Search{Store: at.store, Concurrency: w.cfg.Concurrency}
	existing, err := bucket.Find(ctx, objcopy.Leads{Keys: keys}, func(key string) bool { return w.passed[key] })
	if err != nil {
		return err
	}
	omitted, err := bucket.Confirm(ctx, "", existing)
	for _, key := range omitted {
		add(&w.report.Unlisted, &w.report.UnlistedTotal, w.cfg.MaxFindings, UnlistedItem{Key: key, Bucket: at.store.Name()})
	}
	return err
}
