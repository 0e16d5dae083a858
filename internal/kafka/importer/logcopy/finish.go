package logcopy

import (
	"context"
	"fmt"
)

// goal asks a partition to finish at an offset.
type goal struct {
	end     int64
	results chan<- outcome // has space for every partition
}

type outcome struct {
	verified int64
	err      error
}

// Finish waits until each partition of an added topic is in the target's bucket up to its end, which
// is the source's high watermark, and has no record before the source's log start. It compares the
// seam, all that this Copier wrote and all that may have an unchecked hole, and returns the number of
// equal records. It retries outages until ctx ends. The topic is copied until Remove.
func (c *Copier) Finish(ctx context.Context, name string, ends []int64) (verified int64, _ error) {
	c.mu.Lock()
	t := c.topics[name]
	c.mu.Unlock()
	if t == nil {
		return 0, errRemoved
	}
	if err := t.finishing.acquire(ctx); err != nil {
		return 0, err
	}
	defer t.finishing.release()
	if t.ctx.Err() != nil {
		return 0, context.Cause(t.ctx)
	}
	partitions := t.listPartitions()
	if len(ends) != len(partitions) {
		return 0, fmt.Errorf("%w: it has %d partitions, and the copy has %d; run the command again", ErrSourceGrew, len(ends), len(partitions))
	}
	results := make(chan outcome, len(ends))
	for i, p := range partitions {
		p.goal.Store(&goal{ends[i], results})
		defer p.goal.Store(nil)
		p.wake.notify()
	}
	for range partitions {
		select {
		case r := <-results:
			if verified += r.verified; r.err != nil {
				return 0, r.err
			}
		case <-t.ctx.Done():
			return 0, context.Cause(t.ctx)
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	return verified, nil
}

// approach reports the goal's outcome once it is known. The high watermark was read after the goal was set.
func (s *session) approach(ctx context.Context, g *goal, highWatermark int64) (err error) {
	var result outcome
	switch end := max(highWatermark, s.next); {
	case end < g.end:
		return fmt.Errorf("the source's high watermark %d is before its earlier end %d", end, g.end)
	case end > g.end:
		result.err = fmt.Errorf("partition %d: %w: its end moved from offset %d to %d; stop its producers and run the command again", s.key.index, ErrSourceGrew, g.end, end)
	case s.next == g.end:
		if result.verified, err = s.finish(ctx); err != nil {
			return err
		}
	case s.next >= s.source.end:
		return fmt.Errorf("the source has an open transaction at offset %d", s.next)
	default:
		return nil
	}
	if s.goal.CompareAndSwap(g, nil) {
		g.results <- result
	}
	return nil
}

func (s *session) finish(ctx context.Context) (verified int64, err error) {
	if err := s.drain(); err != nil {
		return 0, err
	}
	if err := s.barrier(ctx, s.target.route, s.next); err != nil {
		return 0, err
	}
	if err := s.alignStart(ctx); err != nil {
		return 0, err
	}
	verified = s.seamRecords
	from := min(s.verifyFrom, s.status().uncheckedFrom, s.seamFrom)
	logs := s.logs().patient() // it sees what is deleted during the comparison
	if seamIsAll := s.verifyFrom == noOffset && from == s.seamFrom; !seamIsAll {
		if verified, err = s.copier.compare(ctx, logs, from, s.next); err != nil {
			return 0, classify(err, ErrMismatch)
		}
		if err := s.checkTargetEnd(ctx); err != nil {
			return 0, err
		}
	}
	start := min(max(logs.source.start, logs.target.start), s.next)
	from = max(from, start)
	s.update(func(st *status) {
		st.markChecked(s.next, s.next)
		st.coverage = Coverage{Compared: s.next - from, CheckedEarlier: from - start, DeletedInTarget: max(start-logs.source.start, 0)}
	})
	return verified, nil
}

func (s *session) alignStart(ctx context.Context) (err error) {
	if s.target.start, err = s.target.offset(ctx, earliest); err != nil {
		return err
	}
	switch start := s.source.start; {
	case s.target.start < start:
		return s.trim(ctx, s.target.route, start)
	case s.target.start > start && !s.topic.config().Expires:
		return fmt.Errorf("%w: it starts at offset %d, and the source at %d", ErrMismatch, s.target.start, start)
	}
	return nil
}
