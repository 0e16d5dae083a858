package bucketindex

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
)

// Verification is the result of Verify.
type Verification struct {
	AsOf time.Time `json:"as_of"`
	Deep bool      `json:"deep"`
	// Report is that of a dry run of a rebuild. Verified also means that no object is damaged.
	*rebuild.Report
}

// Verify checks a deployment's buckets as a backup's snapshot is checked. Findings are not errors.
func Verify(ctx context.Context, classes objstore.Classes, o backup.VerifyOptions) (*Verification, error) {
	b, err := newBuilder(classes, Options{Progress: o.Progress, Concurrency: o.Concurrency})
	if err != nil {
		return nil, err
	}
	defer b.close()
	b.dryRun = true
	x, err := b.build(ctx, backup.Filter{})
	if err != nil {
		return nil, err
	}
	if err := x.Close(); err != nil {
		return nil, err
	}
	reported := map[string]bool{}
	for _, damaged := range x.Report.Damaged {
		reported[damaged.Key] = true
	}
	// This precedes the deep check, because the rebuild relies on the objects which that check reads.
	x.Report.AcceptDamage(snapshot.StoresRows)
	if o.Deep {
		if err := b.readEveryByte(ctx, x.Report, reported, o.Work); err != nil {
			return nil, err
		}
	}
	for _, key := range b.source.Omitted() {
		x.Report.Damaged = append(x.Report.Damaged, rebuild.Damaged{Key: key, Reason: "it exists, but the store's listings omit it; " + objcopy.OmittedAdvice})
	}
	x.Report.Verified = x.Report.Doubt() == "" && len(x.Report.Damaged) == 0
	return &Verification{AsOf: x.CompleteAsOf, Deep: o.Deep, Report: x.Report}, nil
}

// readEveryByte adds the damage in objects with rows. The rebuild has read the records in full.
func (b *builder) readEveryByte(ctx context.Context, report *rebuild.Report, reported map[string]bool, w backup.Work) error {
	for i, bucket := range b.taken.Buckets {
		b.opts.Progress("Reading every byte in "+bucket.Name, 0, 0)
		objects := slices.DeleteFunc(slices.Clone(b.taken.Objects), func(o snapshot.Object) bool {
			return o.Bucket != i || !snapshot.StoresRows(o.Key) || reported[o.Key]
		})
		damaged, skipped, err := backup.VerifyOriginals(ctx, b.source.Store(snapshot.Object{Bucket: i}), objects, w)
		if err != nil {
			return err
		}
		for _, d := range damaged {
			report.Damaged = append(report.Damaged, rebuild.Damaged{Key: d.Key, Reason: "in " + bucket.Name + ": " + d.Reason})
		}
		if skipped > 0 {
			report.Notes = append(report.Notes, fmt.Sprintf("Deleted during the check, and not read in full: %s in %s.", printable.Count(skipped, "object"), bucket.Name))
		}
	}
	return nil
}
