package topics

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// markerAllowance covers what the wire format needs for Fetched.AtEnd.
const markerAllowance = batchAllowance + 17

// skipLeadingGap moves to the partition's first offset, unless that passes a deleted record.
func (r *partitionRead) skipLeadingGap(ctx context.Context) error {
	first, err := r.start(ctx, r.open, &r.partitionView)
	if err != nil {
		return err
	}
	deleted, err := r.deletedBetween(ctx, &r.partitionView, r.offset, first)
	if err != nil {
		return err
	}
	if deleted || first > r.end.Next {
		return r.outOfRange(r.offset)
	}
	r.offset = max(r.offset, first)
	return nil
}

// deletedBetween reports whether any offset from one up to the partition's first belonged to a record.
func (s *Service) deletedBetween(ctx context.Context, v *partitionView, offset, first int64) (bool, error) {
	name, _, _ := s.broker.PrefixCache().Get().Parse(v.stream)
	deleted, err := topic.Lag(ctx, s.broker.State(), name, offset, topic.End{Next: first, Skipped: v.end.Skipped})
	return deleted > 0, err
}

// checkImportedStart explains the missing offsets of a consumer that was waiting in an empty partition
// when an import moved its start. Its bookmark does not show that.
func (r *partitionRead) checkImportedStart(ctx context.Context) error {
	if r.offset != 0 || r.open.record.Load().Import.Phase == "" {
		return nil
	}
	first, err := r.start(ctx, r.open, &r.partitionView)
	if err == nil && first > 0 {
		return r.outOfRange(r.offset)
	}
	return err
}

// skipTrailingGap follows a read that began before the end and found no row.
func (r *partitionRead) skipTrailingGap() error {
	if r.offset < r.end.Next && !r.end.OnlyGaps(min(r.at.rowOffset(), r.end.Next), r.end.Next) {
		return r.missingBefore(r.end.Next, r.at.pos)
	}
	if r.More = !r.exempt && r.limit < markerAllowance; !r.More {
		r.AtEnd, r.bytes = true, markerAllowance
	}
	return nil
}

// crossLoss moves past the accepted loss that has failed a read, if no offset is missing there. An importer
// may have copied its rows again, and a range that a rebuild marked as possibly lost may have had none.
func (r *partitionRead) crossLoss(ctx context.Context, failure error) error {
	after, accepted := afterAcceptedLoss(failure)
	if !accepted || r.Count > 0 {
		return failure
	}
	next, found, err := r.firstKeptRow(ctx, after)
	if err != nil && !Unreadable(err) {
		return err
	}
	if !found {
		next = bookmarkAtEnd(r.end)
	}
	if err != nil || next.offset != r.at.rowOffset() {
		return failure
	}
	r.at.pos = next.pos
	return nil
}

// missingBefore is the error for offsets that have no rows and are in no gap.
func (r *partitionRead) missingBefore(offset int64, at segment.Pos) error {
	return &coldload.ReadError{Stream: r.stream, At: at, Kind: coldload.ErrLost, Detail: fmt.Sprintf("offsets %d to %d are missing", r.at.rowOffset(), offset-1)}
}

// seekInGap is seek for a consumer that has seen lost rows. It starts from the recorded losses,
// because a bisection takes dozens of reads, which can outlast every attempt of the client.
func (r *partitionRead) seekInGap(ctx context.Context) (at bookmark, found bool, _ error) {
	if !r.end.MayHaveGap(r.offset) {
		return at, false, nil
	}
	losses, err := topic.LossesOf(ctx, r.broker.State(), r.stream)
	for _, l := range slices.Backward(losses) {
		if at, found, err = r.afterLastRowBefore(ctx, l.At); err != nil || !found {
			break
		}
		if at.offset <= r.offset {
			next, _, more, err := r.firstRow(ctx, at.pos, coldload.Bounds{})
			return at, err == nil && (!more || next.offset >= r.offset), err
		}
	}
	return at, false, err
}

// afterLastRowBefore returns the place after the last live row before a position.
func (v *partitionView) afterLastRowBefore(ctx context.Context, before segment.Pos) (at bookmark, found bool, err error) {
	var later int64
	if !v.end.Last.Less(before) {
		if _, later, err = v.CountBack(ctx, before, math.MaxInt64); err != nil {
			return at, false, err
		}
	}
	pos, rows, err := v.CountBack(ctx, segment.Pos{}, later+1)
	if err != nil || rows <= later {
		return at, false, err
	}
	at, _, found, err = v.firstRow(ctx, pos, coldload.Bounds{})
	return bookmark{offset: at.offset + 1, pos: at.pos.Next()}, found, err
}
