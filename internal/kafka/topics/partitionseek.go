package topics

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// partitionView is a partition's rows up to an end, in any process.
type partitionView struct {
	broker.StreamView
	stream string
	end    topic.End
	// Only the leader has these; see topic.Begins.
	since    segment.Pos
	begins   []topic.Begin
	withheld bool
}

// overtaken reports whether a read failed because its rows were deleted.
func overtaken(err error) bool { return errors.Is(err, coldload.ErrTrimmed) || chainread.IsAbsent(err) }

func (v *partitionView) outOfRange(offset int64) error {
	return fmt.Errorf("%w: stream %q has no offset %d; its next offset is %d", ErrOffsetRange, v.stream, offset, v.end.Next)
}

// CountBack includes cleaned rows, because they keep their offsets.
func (v *partitionView) CountBack(ctx context.Context, from segment.Pos, n int64) (segment.Pos, int64, error) {
	return v.StreamView.CountBack(ctx, from, n, &records.Watcher{Gaps: true})
}

// firstRow returns the first row from a position on, and its Kafka timestamp. If there is none, found is false.
// Without a time bound, that can be a cleaned row.
func (v *partitionView) firstRow(ctx context.Context, from segment.Pos, b coldload.Bounds) (at bookmark, timestamp int64, found bool, _ error) {
	watcher := &records.Watcher{Gaps: b.Since.IsZero()}
	b.Limit, b.Watcher = 1, watcher
	for row, err := range v.Rows(ctx, from, b) {
		if from == (segment.Pos{}) && chainread.IsAbsent(err) {
			break
		}
		if err != nil {
			return at, 0, false, err
		}
		rec, _ := topic.FromRow(row.Row)
		at, timestamp, found = bookmark{offset: rec.Offset, pos: row.Pos(), rowBytes: fetchedBytes(&row.Row)}, rec.Timestamp(), true
		if watcher.Gap {
			at.offset, at.rowBytes = watcher.Offset, 0
		}
	}
	if !found || at.offset >= 0 {
		return at, timestamp, found, nil
	}
	_, rows, err := v.CountBack(ctx, at.pos, math.MaxInt64) // the row has no attributes
	at.offset = (v.end.Next - rows) % topic.LossGap
	return at, timestamp, true, err
}

// first returns the first live row, or the end if there is none.
func (v *partitionView) first(ctx context.Context) (bookmark, error) {
	at, _, found, err := v.firstRow(ctx, segment.Pos{}, coldload.Bounds{})
	if !found {
		at = bookmark{offset: v.end.Next}
	}
	return at, err
}

// seek returns the row with an offset below the end. If that is lost or in a gap, it returns the
// place after the last readable row before it, from which a read finds out which.
func (v *partitionView) seek(ctx context.Context, offset int64) (at bookmark, err error) {
	for range chainread.MaxTurns {
		if at, err = v.search(ctx, offset); !overtaken(err) {
			break
		}
	}
	return at, err
}

func (v *partitionView) search(ctx context.Context, offset int64) (bookmark, error) {
	if at, found, err := v.countTo(ctx, offset); found || err != nil {
		return at, err
	}
	if before, found, err := v.countTo(ctx, offset-1); found || err != nil { // where consumers wait for a gap
		return bookmark{offset: offset, pos: before.pos.Next()}, err
	}
	return v.bisect(ctx, offset)
}

// countTo finds a row by counting back from the end. It tries each number of gaps in between.
func (v *partitionView) countTo(ctx context.Context, offset int64) (at bookmark, found bool, _ error) {
	for n := v.end.Next - offset; n > 0 && offset >= 0; n -= topic.LossGap {
		pos, rows, err := v.CountBack(ctx, segment.Pos{}, n)
		if err == nil && rows == n {
			if at, _, found, err = v.firstRow(ctx, pos, coldload.Bounds{}); found && at.offset == offset {
				return at, true, err
			}
		}
		if err != nil && !Unreadable(err) {
			return at, false, err
		}
		if err == nil && rows < n { // no count above the number of rows can succeed
			n -= (n - rows - 1) / topic.LossGap * topic.LossGap
		}
	}
	return at, false, nil
}

// seqLimit is above every seq. The holes of imports can take a shard to 2^48.
const seqLimit = 1 << 49

// bisect searches by the stored offsets, for when rows cannot be counted.
func (v *partitionView) bisect(ctx context.Context, offset int64) (bookmark, error) {
	at, err := v.firstUpTo(ctx, offset)
	if err != nil {
		return at, err
	}
	for hi := v.end.Last.Next(); at.offset < offset && at.pos.Less(hi); {
		mid := between(at.pos, hi)
		switch row, found, err := v.firstKeptRow(ctx, mid); {
		case err != nil && !Unreadable(err):
			return at, err
		case !found || row.offset >= offset:
			hi = mid
		default:
			at = bookmark{offset: row.offset + 1, pos: row.pos.Next()}
		}
	}
	return at, nil
}

// between returns a position from lo up to, but excluding, hi. Epochs are tried in turn, because a
// restore leaves a gap in their numbers. Within one, it halves the seqs.
func between(lo, hi segment.Pos) segment.Pos {
	if next := (segment.Pos{Epoch: lo.Epoch + 1}); next.Less(hi) {
		return next
	}
	end := hi.Seq
	if hi.Epoch > lo.Epoch {
		end = max(seqLimit, lo.Seq+1)
	}
	return segment.Pos{Epoch: lo.Epoch, Seq: lo.Seq + (end-1-lo.Seq)/2}
}

// firstUpTo returns the first readable row. It fails if an offset is before that, and so is deleted or lost.
func (v *partitionView) firstUpTo(ctx context.Context, offset int64) (bookmark, error) {
	at, failure := v.first(ctx)
	if after, accepted := afterAcceptedLoss(failure); accepted {
		kept, found, err := v.firstKeptRow(ctx, after)
		if err != nil {
			return kept, err
		}
		if afterLoss := found && kept.offset <= offset; afterLoss {
			return kept, nil
		}
	}
	if failure == nil && at.offset > offset {
		return at, v.outOfRange(offset)
	}
	return at, failure
}
