package topics

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// diskStarts has the first position on the disk of each log, or zero if there is no such log. It must
// be filled before the catalog is read, which then has every row before that position.
type diskStarts map[broker.Log]segment.Pos

func (disks diskStarts) add(ctx context.Context, log broker.Log) {
	if _, known := disks[log]; known || !log.Exists() {
		return
	}
	disks[log] = segment.Pos{}
	if first, _, err := log.Span(ctx); err == nil {
		disks[log] = segment.Pos{Epoch: log.Chain().Epoch, Seq: max(first, 1)}
	}
}

// after returns where the disk continues a partition after its last published row.
func (disks diskStarts) after(log broker.Log, published segment.Pos) segment.Pos {
	if first := disks[log]; first == (segment.Pos{}) || published.Less(first) {
		return first
	}
	return published.Next()
}

// pick serves a row of a slot from the disk, and reports whether it could.
func (disks diskStarts) pick(ctx context.Context, p *partition, pick slotread.Pick) (found bool) {
	ref, first := pick.Ref, disks[p.log]
	if first == (segment.Pos{}) || ref.FirstPos().Less(first) || ref.Kind != catalog.RefSlot {
		return false
	}
	visit, _ := pick.Visitors(0) // eachOnDisk stops at a gap
	eachOnDisk(ctx, p, ref.FirstPos(), ref.LastPos(), func(row segment.Row) bool {
		found = !visit(row)
		return !found
	})
	return found
}

// eachOnDisk visits a partition's rows in the writer's files, and reports whether it visited all of
// them. It stops at a hole. Callers leave errors to a read that can also use the bucket.
func eachOnDisk(ctx context.Context, p *partition, from, to segment.Pos, visit func(segment.Row) (more bool)) (complete bool) {
	if to.Less(from) {
		return true
	}
	if epoch := p.log.Chain().Epoch; !p.log.Exists() || from.Epoch != epoch || to.Epoch != epoch {
		return false
	}
	watcher := &records.Watcher{Gaps: true}
	for row, err := range p.log.Topics().ReadWatched(ctx, p.stream, from.Seq, to.Seq, watcher) {
		if err != nil {
			return false
		}
		if watcher.Gap || !visit(row) {
			return false
		}
	}
	return true
}

// pickRows reads rows from the bucket. It skips those that it cannot read.
func (s *Service) pickRows(ctx context.Context, picks []slotread.Pick) error {
	if len(picks) == 0 {
		return nil
	}
	if err := s.admitLookups(ctx, slotread.PickAtOnce); err != nil {
		return err
	}
	defer s.lookups.Release(slotread.PickAtOnce)
	slotread.PickRows(ctx, s.broker.Parts().Classes, picks)
	return ctx.Err()
}

// firstLiveSeq returns where the live rows of a plan's first ref begin.
func firstLiveSeq(plan *catalog.Plan) segment.Seq {
	ref := &plan.Refs[0]
	if live := plan.LiveIn(ref.Epoch); live.Epoch == ref.Epoch {
		return max(ref.First, live.Seq)
	}
	return ref.First
}
