package rebuild

import (
	"context"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// loadTopics announces the topic prefix to writers, and leaves a gap in the offsets of the
// partitions whose last rows may be missing.
func (r *run) loadTopics(ctx context.Context, cat catalog.Catalog) error {
	prefix := r.state[topic.PrefixKey]
	if prefix == nil {
		return nil
	}
	if _, err := cat.UpdateState(ctx, catalog.StateChange{Key: statetable.WitnessTopics, Value: prefix}); err != nil {
		return err
	}
	for _, gap := range r.offsetGaps() {
		if err := topic.RecordLoss(ctx, cat, gap); err != nil {
			return err
		}
	}
	// A partition is forgotten only after its topic's deletion, so a later topic must not count those rows.
	for _, s := range r.sorted {
		if s.forgottenTo == (segment.Pos{}) || !topic.Prefix(prefix).Has(s.name) {
			continue
		}
		if err := topic.IgnoreRowsThrough(ctx, cat, s.name, s.forgottenTo); err != nil {
			return err
		}
	}
	return nil
}

// offsetGaps returns the gaps that this rebuild leaves.
func (r *run) offsetGaps() (gaps []topic.OffsetGap) {
	if r.ForReading {
		return nil
	}
	// After a restore, even a surviving catalog may not have registered the last slots of its lost bucket.
	if r.fromBackup || r.mayLackMirroredRows() && !r.mirror.current {
		return []topic.OffsetGap{{At: segment.Pos{Epoch: r.nextEpoch().Epoch}}}
	}
	for _, c := range r.ordered {
		if at := r.unknownBefore(c); at != (segment.Pos{}) {
			gaps = append(gaps, topic.OffsetGap{At: at, Shard: c.Shard, Shards: c.top.Shards})
		}
	}
	return gaps
}

// reportOffsetGaps lists those gaps, and says what applications then need.
func (r *run) reportOffsetGaps(rep *Report) {
	var names []string
	for key, record := range r.state {
		if name, ok := strings.CutPrefix(key, topic.TopicKeys); ok && !topic.IsCopying(record) {
			names = append(names, name)
		}
	}
	gaps := r.offsetGaps()
	if len(names) == 0 || len(gaps) == 0 {
		return
	}
	slices.Sort(names)
	for _, gap := range gaps {
		listed := topic.ListedGap{OffsetGap: gap, Topics: names}
		rep.OffsetGaps, rep.Notes = append(rep.OffsetGaps, listed), append(rep.Notes, listed.String()+" "+r.causeOfGap(gap))
	}
	rep.Notes = append(rep.Notes, topic.GapAdvice)
}

func (r *run) causeOfGap(gap topic.OffsetGap) string {
	if r.fromBackup {
		return "The original deployment may have used those offsets after the snapshot."
	}
	if gap.Shards == 0 {
		return "Every shard is affected: a writer that mirrored rows has no record of a clean stop, and the bucket does not show which shards it served."
	}
	endsUnverified := gap.At.Seq == 0 && slices.Contains(r.mirror.unverified, segment.Chain{Epoch: gap.At.Epoch - 1, Shard: gap.Shard})
	if endsUnverified && r.mayLackMirroredRows() {
		return "The previous catalog failed over before the shard's mirrored rows were published."
	}
	return "Rows of the shard are missing or have expired, and the bucket does not show their partitions."
}

// unknownBefore returns the position after a chain's last rows whose streams are unknown, or zero.
// They are missing, may have been lost in a failover, or have expired without a journal entry.
func (r *run) unknownBefore(c *chain) (at segment.Pos) {
	if r.mayLackMirroredRows() && slices.Contains(r.mirror.unverified, c.Chain) {
		return segment.Pos{Epoch: c.Epoch + 1}
	}
	for _, in := range c.described.gaps(interval{1, c.row.WatermarkSeq + 1}) {
		at = segment.Pos{Epoch: c.Epoch, Seq: in.next}
	}
	for _, m := range r.report.Missing {
		switch {
		case m.Epoch != c.Epoch || m.Shard != c.Shard:
		case m.OpenEnded || m.Mirrored || m.Last == 0:
			return segment.Pos{Epoch: c.Epoch + 1}
		case m.Possible || m.Stream == "":
			at = segment.Later(at, segment.Pos{Epoch: c.Epoch, Seq: m.Last + 1})
		}
	}
	return at
}
