package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/backup"
)

// checkNotTrimmed refuses a finished copy whose partitions now start later than the snapshot's.
func (j topicJob) checkNotTrimmed(ctx context.Context, from origin, starts []int64) error {
	if !slices.ContainsFunc(starts, func(start int64) bool { return start > 0 }) {
		return nil
	}
	saved, err := j.savedOffsets(ctx, from)
	if errors.Is(err, backup.ErrNoSnapshot) {
		return j.inUse(fmt.Sprintf("may have lost records since it was restored from snapshot %s, which this backup does not have", from.snapshot))
	}
	if err != nil {
		return err
	}
	for i := range min(len(starts), len(saved.Starts)) {
		first := saved.Starts[i]
		hadRecords := (saved.Ends[i]-first)%topic.LossGap != 0
		if hadRecords && starts[i] > first {
			return j.inUse(fmt.Sprintf("was restored from snapshot %s, but records have since been deleted or have expired (partition %d starts at offset %d instead of %d)",
				from.snapshot, i, starts[i], first))
		}
	}
	return nil
}

// savedOffsets describes the topic as it is in the snapshot.
func (j topicJob) savedOffsets(ctx context.Context, from origin) (offsets importer.Existing, _ error) {
	m, err := j.Backup.Choose(ctx, backup.Choice{ID: from.snapshot})
	if err != nil {
		return offsets, err
	}
	j.step("Comparing the earlier copy with snapshot %s.", describe(m.Entry()))
	saved, err := j.find(ctx, m)
	if err != nil {
		return offsets, err
	}
	err = j.withIndex(ctx, selection{manifest: m, filter: backup.Filter{Prefixes: []string{saved.streams}}, deployment: j.api}, func(x *index) error {
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		source, err := x.serveKafka(ctx, func(cause error) { stop(corruptRows(from.snapshot, cause)) })
		if err != nil {
			return fmt.Errorf("open snapshot %s: %w", from.snapshot, err)
		}
		offsets, err = importer.Inspect(ctx, source, j.Name)
		return cmp.Or(context.Cause(ctx), err)
	})
	return offsets, err
}
