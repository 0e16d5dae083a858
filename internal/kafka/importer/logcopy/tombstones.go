package logcopy

import (
	"context"
	"time"
)

// mayLackTombstone reports whether a chunk needs crossCleaned. The source may have removed a
// tombstone from it whose key the target still has.
//
// Kafka keeps a tombstone for delete.retention.ms after it has removed the key's values. Before 3.1,
// that time began when the tombstone was written, which can be long before the import.
func (s *session) mayLackTombstone(c *chunk) bool {
	if s.cleanedAhead > c.from { // a check is pending
		return c.next >= s.cleanedAhead
	}
	spec := s.topic.config()
	targetIsEmpty := c.from <= max(s.source.start, s.target.start)
	if !spec.Compacted || c.cleanedEnd == 0 || targetIsEmpty {
		return false
	}
	if !s.caughtUp.time.IsZero() {
		return spec.tombstonesMayExpire(s.caughtUp.time)
	}
	return c.oldCleaner || spec.tombstonesMayExpire(spec.State.Started)
}

// tombstonesMayExpire leaves half of the retention as a margin for clocks and long cleanings. It
// reads the wall clock, which also advances while a machine is suspended.
func (t Topic) tombstonesMayExpire(since time.Time) bool {
	return time.Since(since.Round(0)).Abs() >= t.DeleteRetention/2
}

// crossCleaned compares all keys before the source's last cleaned offset is copied. Until that
// succeeds, the offset stays ahead of the target's end, so a restarted importer repeats the check.
// Earlier cleaned offsets therefore need no check of their own.
func (s *session) crossCleaned(ctx context.Context, suspect *chunk) error {
	if s.cleanedAhead <= s.next {
		s.cleanedAhead = suspect.cleanedEnd
		if err := s.findLastCleaned(ctx, suspect.next); err != nil || s.cleanedAhead > suspect.next {
			return err
		}
	}
	if err := s.drain(); err != nil {
		return err
	}
	if err := s.copier.keyChecks.acquire(ctx); err != nil {
		return err
	}
	defer s.copier.keyChecks.release()
	// The chunk is fetched first, so it has every tombstone that the comparison finds in its range.
	c, err := s.source.read(ctx, s.source.checks, fetchQuery{offset: s.next, bytes: turnBytes})
	if err != nil {
		return err
	}
	c.release() // keyChecks bounds it, and the comparison needs the budget
	if c.next >= s.cleanedAhead {
		if _, err := s.compare(ctx, 0); err != nil {
			return classify(err, ErrSourceChanged)
		}
	}
	s.send(ctx, &c)
	return nil
}

func (s *session) findLastCleaned(ctx context.Context, from int64) error {
	for end := s.source.end; from < min(end, s.source.end); {
		c, err := s.source.read(ctx, s.source.backlog, fetchQuery{offset: from})
		if err != nil {
			return err
		}
		c.release()
		from, s.cleanedAhead = c.next, max(s.cleanedAhead, c.cleanedEnd)
	}
	return nil
}
