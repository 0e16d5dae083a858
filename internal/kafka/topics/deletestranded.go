package topics

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// Salvage skips a partition's stranded records if it is trimmed past the position of the takeover.
// A delete by offset must have that effect exactly if its offset is after the takeover's.

func (d *partitionDelete) isByOffset() bool { return d.Before != Latest }

// affectingStranded returns the deletes by offset, or none if no records can be stranded.
func affectingStranded(all partitionDeletes, mayStrand bool) partitionDeletes {
	if !mayStrand {
		return nil
	}
	return where(all, (*partitionDelete).isByOffset)
}

// stopAfterLastDeleted lowers a trim from the first kept record, because a takeover can lie between the two.
func stopAfterLastDeleted(ctx context.Context, d *partitionDelete) error {
	if d.keep == (segment.Pos{}) {
		return nil
	}
	var lowered segment.Pos // stays zero if no earlier record is live
	last, found, err := d.view.countTo(ctx, d.offset()-1)
	if found {
		lowered = last.pos.Next()
	}
	var first bookmark
	if err == nil {
		first, _, found, err = d.view.firstRow(ctx, lowered, coldload.Bounds{})
	}
	if Unreadable(err) || overtaken(err) {
		return nil // the trim must pass those rows
	}
	if err == nil && found && first.offset == d.offset() {
		d.keep = lowered
	}
	return err
}

// mayMissStranded reports whether the trim's position can precede a takeover although its offset follows it.
// That happens if the earlier records have expired with their shard's retention, or end with a gap.
func (d *partitionDelete) mayMissStranded() bool {
	hasNoPosition, mayHaveGap := d.keep == segment.Pos{}, d.view.end.Next >= topic.LossGap
	return hasNoPosition || mayHaveGap
}

// recordOffsets keeps salvage from restoring records before the requests' offsets.
func (s *Session) recordOffsets(ctx context.Context, all partitionDeletes) error {
	if len(all) == 0 {
		return nil
	}
	last, err := s.broker.LastRows(ctx, all.streams())
	if err != nil {
		return err
	}
	cuts := make([]stranded.OffsetCut, len(all))
	for i, d := range all {
		cuts[i] = stranded.OffsetCut{Stream: catalog.Stream{Name: d.open.stream, Last: last[d.open.stream]}, Before: d.offset()}
	}
	return s.broker.Parts().Streams.TrimStrandedRecords(ctx, cuts)
}
