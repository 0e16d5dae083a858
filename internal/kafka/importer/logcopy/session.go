package logcopy

import (
	"cmp"
	"context"
	"sync"
	"time"
)

// A partition is idle after this many fetches without records.
const idlePolls = 8

// session copies a partition between two leaders until the first error.
type session struct {
	*partition
	source, target *leader
	next           int64     // the target's end once all spans in flight are stored
	seamRecords    int64     // that were compared at the start
	seamFrom       int64     // where that comparison began
	cleanedAhead   int64     // the greatest known chunk.cleanedEnd
	rechecked      time.Time // the period in which the target's end was last read

	cancel   context.CancelFunc
	inFlight sync.WaitGroup
	// The error of the lowest span explains those of the others. partition.mu guards both fields.
	writeErr   error
	writeErrAt int64
}

func (p *partition) runSession(ctx context.Context) error {
	s := &session{partition: p}
	if err := s.connect(ctx); err != nil {
		return err
	}
	err := s.resume(ctx)
	resumed := err == nil
	if resumed {
		copying, cancel := context.WithCancel(ctx)
		defer cancel()
		s.cancel = cancel
		err = s.follow(copying)
		err = cmp.Or(s.drain(), err)
	}
	if isAny(err, ErrSourceChanged, ErrMismatch) {
		// A difference means nothing if another importer has advanced or finished the copy.
		return cmp.Or(s.barrier(ctx, s.target.route, s.next), err)
	}
	if !resumed {
		// A partition that refuses the import can be unreadable too, and only a write reports the refusal.
		if refusal := s.barrier(ctx, s.target.route, s.next); isAny(refusal, ErrNotCopying) {
			return refusal
		}
	}
	return err
}

func (s *session) follow(ctx context.Context) error {
	if s.holeDiffers { // only a difference that repeats without progress stops the topic
		if err := s.checkHoles(ctx); err != nil {
			return err
		}
	}
	for quiet := 0; ; quiet++ {
		goal, began := s.goal.Load(), time.Now()
		c, err := s.copyChunk(ctx)
		if err != nil {
			return err
		}
		if c.next > c.from {
			quiet = 0
		}
		if goal != nil {
			if err := s.approach(ctx, goal, c.highWatermark); err != nil {
				return err
			}
		}
		if s.next < s.source.end {
			continue
		}
		s.caughtUp = moment{s.next, began}
		if err := s.checkHolesIfDue(ctx); err != nil {
			return err
		}
		if err := s.rest(ctx, quiet >= idlePolls); err != nil {
			return err
		}
	}
}

// copyChunk fetches and sends the next records. It returns the chunk without them.
func (s *session) copyChunk(ctx context.Context) (chunk, error) {
	queue := s.source.tail
	if s.next < s.source.end {
		queue = s.source.backlog
	}
	c, err := s.source.read(ctx, queue, fetchQuery{offset: s.next})
	if err != nil {
		return chunk{}, err
	}
	s.update(func(st *status) { st.Start, st.End = s.source.start, s.source.end })
	suspect := s.mayLackTombstone(&c)
	if !suspect {
		s.send(ctx, &c)
	}
	c.release()
	if c.data = nil; suspect {
		err = s.crossCleaned(ctx, &c)
	}
	return c, err
}

// send does not wait for the acknowledgement. A failure cancels the session.
func (s *session) send(ctx context.Context, c *chunk) {
	from, to, records, size := c.from, c.next, c.records, int64(len(c.data))
	if to == from {
		return
	}
	s.next, s.verifyFrom = to, min(s.verifyFrom, s.seamFrom)
	if hasHoles := records < to-from || c.cleanedEnd > 0; hasHoles {
		s.update(func(st *status) { st.markUnchecked(from) })
	}
	s.inFlight.Add(1)
	s.copier.target.enqueue(ctx, s.target.route, span{s.span(from, to), c.data}, func(err error) {
		defer s.inFlight.Done()
		s.update(func(st *status) {
			switch {
			case err == nil:
				st.Copied, st.records, st.bytes = max(st.Copied, to), st.records+records, st.bytes+size
				st.succeed()
			case s.writeErr == nil || from < s.writeErrAt:
				s.writeErr, s.writeErrAt = err, from
				st.markUnchecked(from) // another importer may have written it
				s.cancel()
			}
		})
	})
}

// drain waits for the spans in flight.
func (s *session) drain() error {
	s.inFlight.Wait()
	return s.writeErr
}

// rest waits for the next poll. Without writes, only a check shows that the target has lost records.
func (s *session) rest(ctx context.Context, idle bool) error {
	tuning := &s.copier.tuning
	if s.status().Copied == s.next {
		if period := time.Now().Truncate(tuning.recheck); !period.Equal(s.rechecked) {
			s.rechecked = period
			if err := s.checkTargetEnd(ctx); err != nil {
				return err
			}
		}
		s.update((*status).succeed)
	}
	if idle {
		s.sleep(ctx, 4*tuning.poll)
	} else {
		s.sleep(ctx, tuning.poll)
	}
	return ctx.Err()
}

func (s *session) checkTargetEnd(ctx context.Context) error {
	end, err := s.target.offset(ctx, latest)
	if err == nil && end != s.next {
		return errMoved
	}
	return err
}
