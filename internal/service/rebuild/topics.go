package rebuild

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// loadTopics announces the topic prefix to writers, and leaves a gap in the offsets of the
// partitions whose last rows may be missing.
func (r *run) loadTopics(ctx context.Context, cat catalog.Catalog) error {
	prefix, state := r.state[topic.PrefixKey], catalog.StateOf(cat)
	if prefix == nil {
		return nil
	}
	if _, err := state.UpdateState(ctx, catalog.StateChange{Key: statetable.WitnessTopics, Value: prefix}); err != nil {
		return err
	}
	if r.mayLackMirroredRows() {
		return topic.RecordLoss(ctx, state, topic.OffsetGap{At: segment.Pos{Epoch: r.nextEpoch().Epoch}})
	}
	for _, c := range r.ordered {
		at := r.unknownBefore(c)
		if at == (segment.Pos{}) {
			continue
		}
		if err := topic.RecordLoss(ctx, state, topic.OffsetGap{At: at, Shard: c.Shard, Shards: c.top.Shards}); err != nil {
			return err
		}
	}
	return nil
}

// unknownBefore returns the position after a chain's last rows whose streams are unknown, or zero.
// They are missing, or have expired without a journal entry.
func (r *run) unknownBefore(c *chain) (at segment.Pos) {
	for _, in := range c.described.gaps(interval{1, c.row.WatermarkSeq + 1}) {
		at = segment.Pos{Epoch: c.Epoch, Seq: in.next}
	}
	for _, m := range r.report.Missing {
		switch {
		case m.Epoch != c.Epoch || m.Shard != c.Shard:
		case m.OpenEnded || m.Mirrored || m.Last == 0:
			return segment.Pos{Epoch: c.Epoch + 1}
		case m.Possible || m.Stream == "":
			at = later(at, segment.Pos{Epoch: c.Epoch, Seq: m.Last + 1})
		}
	}
	return at
}
