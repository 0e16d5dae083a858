package groups

import (
	"context"
	"time"
)

// saveOffsetsTime is how long SaveOffsets may delay a shutdown.
const saveOffsetsTime = 3 * time.Second

// SaveOffsets copies recent commits to the journal, so that a rebuild after a clean stop keeps them
// even if no auditor runs again. Call it after Run. A failure is only logged, because it skips no record.
func (c *Coordinator) SaveOffsets(ctx context.Context) {
	cuts := c.broker.Parts().Cuts
	if cuts == nil || !c.unjournaled.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveOffsetsTime)
	defer cancel()
	if err := cuts.Journal().SaveChanges(ctx); err != nil {
		c.broker.Options().Logger.WarnContext(ctx, "could not save the latest group offsets in the bucket; run strandline auditor --once before a rebuild without this catalog", "err", err)
	}
}
