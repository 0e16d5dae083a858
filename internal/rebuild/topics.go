package rebuild

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/topic"
	"github.com/strandline/strandline/segment"
)

// skipLostOffsets leaves a gap in the offsets of all topics if rows that consumers have seen may
// be missing. The key of a mirrored row stays in the bucket until the row is published.
func (r *run) skipLostOffsets(ctx context.Context, cat catalog.Catalog) error {
	mirrorUnknown := !r.mirror.current && (r.mirror.status.Enabled || len(r.mirrorKeys) > 0)
	if !mirrorUnknown && len(r.report.Missing) == 0 {
		return nil
	}
	return topic.RecordLoss(ctx, catalog.StateOf(cat), topic.Loss{At: segment.Pos{Epoch: r.nextEpoch().Epoch}})
}
