package logcopy

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// A hole is an offset that has no record in the copy. Every range that may have one is compared with
// the source after it is stored. That includes all that another process wrote after the topic's
// checkpoint, because release 0.5.0 also recorded holes without evidence.

// checkOffsets limits one comparison of a topic that is not compacted, so that its copy does not fall behind.
const checkOffsets = 1 << 20

// checked returns the offset before which every hole has been checked.
func (st *status) checked() int64 { return min(st.uncheckedFrom, st.Copied) }

func (st *status) markUnchecked(from int64) { st.uncheckedFrom = min(st.uncheckedFrom, from) }

// markChecked records that no hole is unchecked before an offset of a copy with the given end.
func (st *status) markChecked(before, end int64) {
	st.uncheckedFrom = before
	if before >= end {
		st.uncheckedFrom = noOffset
	}
}

// resumeChecks marks what others have written as unchecked. st still has the previous session's position.
func (s *session) resumeChecks(st *status, saved int64) {
	if st.Known { // the target may have lost the saved offsets since, and received them again
		saved = 0
	}
	st.markChecked(max(st.checked(), saved, s.source.start, s.target.start), s.next)
}

// nextCheckpoint keeps the saved offsets of the partitions that have not been resumed.
func nextCheckpoint(saved importwire.Checkpoint, partitions []status) (next importwire.Checkpoint) {
	first := slices.IndexFunc(partitions, func(st status) bool { return st.Known })
	if first < 0 {
		return next
	}
	next.TopicID = partitions[first].target.id
	for i, st := range partitions {
		offset := saved.Offset(next.TopicID, int32(i))
		if st.Known && st.target.id == next.TopicID {
			offset = st.checked()
		}
		next.Offsets = append(next.Offsets, offset)
	}
	return next
}

// checkHolesIfDue runs at the end of the source. Partitions use the same periods, so they share requests.
func (s *session) checkHolesIfDue(ctx context.Context) error {
	period := time.Now().Truncate(s.copier.tuning.holes)
	if period.Equal(s.holesChecked) || s.goal.Load() != nil {
		return nil
	}
	if err := s.checkHoles(ctx); err != nil {
		return err
	}
	if s.status().uncheckedFrom == noOffset {
		s.holesChecked = period
		s.update(func(st *status) { st.historyChecked = true })
	}
	return nil
}

// checkHoles compares the next unchecked range. If other partitions keep all slots busy, it leaves
// the range unchecked, so that the copy continues.
func (s *session) checkHoles(ctx context.Context) error {
	if s.status().uncheckedFrom == noOffset {
		return nil
	}
	if err := s.drain(); err != nil {
		return err
	}
	if !s.copier.holeChecks.acquireWithin(ctx, s.copier.tuning.recheck) {
		return ctx.Err()
	}
	defer s.copier.holeChecks.release()
	from, to := s.status().uncheckedFrom, s.next
	if !s.topic.config().Compacted { // otherwise any later record can explain a difference
		to = from + min(to-from, checkOffsets)
	}
	_, err := s.copier.compare(ctx, s.logs().patient(), from, to)
	s.holeDiffers = errors.Is(err, errDifferent)
	if err != nil {
		return classify(err, ErrMismatch)
	}
	s.update(func(st *status) { st.markChecked(to, s.next) })
	return nil
}
