package logcopy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// seamOffsets are compared at first. The range grows by this factor until both sides have one of its records.
const seamOffsets = 16

func (s *session) connect(ctx context.Context) (err error) {
	spec := s.topic.config()
	if s.target, err = s.findLeader(ctx, s.copier.target.cluster, route{partitionKey: s.key, id: s.targetID}, ErrTargetDeleted); err != nil {
		return err
	}
	s.targetID = s.target.id
	if s.source, err = s.findLeader(ctx, s.copier.source, route{partitionKey: spec.sourceKey(s.key.index), id: spec.SourceID}, ErrSourceChanged); err != nil {
		return err
	}
	s.source.compacted = spec.Compacted
	s.source.setWaiting = func(reason error) { s.update(func(st *status) { st.waiting = reason }) }
	return nil
}

// findLeader returns an error of the kind gone if the topic with that ID no longer exists.
func (s *session) findLeader(ctx context.Context, c *cluster, partition route, gone error) (*leader, error) {
	l := s.copier.newLeader(c, partition, gone)
	return l, l.locate(ctx)
}

// resume finds the target's end, and checks that the source continues from there.
func (s *session) resume(ctx context.Context) error {
	// The target is read first, so that another importer cannot move it past the source's end.
	if err := s.target.loadBounds(ctx); err != nil {
		return err
	}
	if err := s.source.loadBounds(ctx); err != nil {
		return err
	}
	s.next, s.rechecked = s.target.end, time.Now().Truncate(s.copier.tuning.recheck)
	if s.next < s.caughtUp.offset {
		s.caughtUp = moment{}
	}
	var err error
	switch {
	case s.next < s.source.start:
		err = s.skipDeleted(ctx)
	case s.next > s.source.end:
		err = s.explainShortSource(ctx)
	default:
		err = classify(s.checkSeam(ctx), ErrSourceChanged)
	}
	if err != nil {
		return err
	}
	saved := s.topic.config().Checkpoint.Offset(s.targetID, s.key.index)
	s.update(func(st *status) {
		s.resumeChecks(st, saved)
		st.Position = Position{Known: true, Start: s.source.start, Copied: s.next, End: s.source.end}
		st.target, st.targetStart = s.target.route, s.target.start
	})
	return nil
}

// skipDeleted moves the target's end to the source's log start, if that is allowed.
func (s *session) skipDeleted(ctx context.Context) error {
	skipped := s.span(s.next, s.source.start)
	skipped.Trimmed = s.next == 0
	if !skipped.Trimmed && !s.topic.config().Purged {
		return fmt.Errorf("%w: the records at %s expired or were deleted before they were copied, so its retention may be too short", ErrSourceChanged, OffsetsText(skipped.From, skipped.To-1))
	}
	if err := s.copier.target.write(ctx, s.target.route, skipped); err != nil {
		return err
	}
	if s.next = skipped.To; skipped.Trimmed {
		s.target.start = skipped.To
	}
	return nil
}

// explainShortSource tells a truncated log from a new leader whose high watermark still lags.
func (s *session) explainShortSource(ctx context.Context) error {
	end := s.source.end
	c, err := s.source.read(ctx, s.source.checks, fetchQuery{offset: s.next, bytes: 1})
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return fmt.Errorf("%w: it was truncated or recreated, and ends at offset %d while the copy ends at %d", ErrSourceChanged, end, s.next)
	}
	if err != nil {
		return err
	}
	c.release()
	return fmt.Errorf("the source's last stable offset %d is before the copy's end %d", end, s.next)
}

// checkSeam compares the last record that both sides have, and all offsets after it.
func (s *session) checkSeam(ctx context.Context) error {
	for width := int64(seamOffsets); ; width *= seamOffsets {
		floor := max(s.source.start, s.target.start)
		s.seamFrom = max(s.next-width, floor)
		if overflowed := width <= 0; overflowed {
			s.seamFrom = floor
		}
		equal, err := s.compare(ctx, s.seamFrom)
		if s.seamRecords = equal; err != nil || equal > 0 || s.seamFrom == floor {
			return err
		}
	}
}
