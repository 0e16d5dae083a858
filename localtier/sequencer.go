package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// stallPause is how long appends stay away from a disk that refused a write.
const stallPause = time.Second

// sequencer owns a shard's append lock, which gives rows, consumers' changes and new segments one order.
// After the disk has refused a write, it admits no frame until everything that was numbered for that
// write has been taken back.
type sequencer struct {
	*shardenv.Env
	// These learn of each frame under the lock, before it is durable.
	carried    *carried
	index      *index
	partitions *partitions.Shard

	mu        sync.Mutex // the append lock; it guards the fields below
	stalledAt time.Time  // when a write was taken back; zero while the log accepts frames
	stalledBy error      // why it was, the last time
	resumed   error      // the failure after which appends continued last
	shutBy    error      // why nothing more is numbered, or nil
}

// lock takes the append lock for a caller that is about to queue frames. It is not held after an error.
func (s *sequencer) lock(ctx context.Context) error {
	s.mu.Lock()
	if ctx.Err() != nil {
		s.mu.Unlock()
		return context.Cause(ctx)
	}
	if err := s.resume(); err != nil {
		s.mu.Unlock()
		return err
	}
	return nil
}

func (s *sequencer) unlock() { s.mu.Unlock() }

// queueSegment queues the start of the segment after id, unless that exists or the shard is shut.
func (s *sequencer) queueSegment(id segment.ID, startAfter func(wal.State) segment.Start) (ticket wal.Ticket, queued bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shutBy != nil {
		return ticket, false, nil
	}
	if err := s.resume(); err != nil {
		return ticket, false, err
	}
	st := s.WAL().State()
	if st.Segment != id {
		return ticket, false, nil // an append opened one
	}
	if ticket, err = s.WAL().QueueSegment(startAfter(st)); err != nil {
		s.stall(err)
	}
	return ticket, err == nil, err
}

// shut refuses whatever is not numbered yet. Otherwise an append that was admitted before the shard
// ended could be numbered after the last seal.
func (s *sequencer) shut(why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shutBy == nil {
		s.shutBy = why
	}
}

// stall begins a pause after a write that was taken back. All who waited for that write report the same
// error, some of them after the pause, so that error begins no second one. The lock is held.
func (s *sequencer) stall(err error) {
	alreadyResumed := s.resumed != nil && errors.Is(err, s.resumed)
	if s.stalledAt.IsZero() && !alreadyResumed {
		s.stalledAt, s.stalledBy = s.Now(), err
	}
}

// resume returns nil if frames may be queued, and ends a stall whose pause is over. The lock is held.
func (s *sequencer) resume() error {
	if s.shutBy != nil {
		return s.shutBy
	}
	if s.stalledAt.IsZero() {
		return nil
	}
	if s.Now().Sub(s.stalledAt) < stallPause {
		return &BackpressureError{
			Chain: s.Chain, Reason: "the disk of " + s.Dir + " refused a write", RetryAfter: stallPause, Full: errors.Is(s.stalledBy, wal.ErrFull),
		}
	}
	// The refused frames leave the queues before their seqs, sequences and offsets are assigned again.
	s.carried.takeBack()
	s.index.settle()
	if err := s.WAL().Resume(); err != nil {
		return s.explain(err)
	}
	s.partitions.RollBack(s.WAL().State().Next)
	s.stalledAt, s.resumed = time.Time{}, s.stalledBy
	return nil
}

// frameRefused handles the log's refusal to queue a frame. That may be the only report of a failed
// write, because all who waited for it may have left. The lock is held.
func (s *sequencer) frameRefused(err error) error {
	logRefuses := errors.Is(err, wal.ErrBackpressure) || errors.Is(err, wal.ErrPoisoned) || errors.Is(err, wal.ErrClosed)
	badFrame := errors.Is(err, segment.ErrTooLarge) || errors.Is(err, segment.ErrInvalid) || errors.Is(err, segment.ErrName)
	if !logRefuses && !badFrame {
		s.stall(err) // Resume does nothing on a log that did not stall
	}
	return s.explain(err)
}

// waitFailed handles an error of t.Wait. The lock is not held.
func (s *sequencer) waitFailed(what string, t wal.Ticket, err error) error {
	if errors.Is(err, wal.ErrPoisoned) {
		return s.poisoned(err)
	}
	if onlyWaitEnded := !writeFailed(t, err); onlyWaitEnded {
		return fmt.Errorf("%s may still become durable: %w", what, err)
	}
	s.mu.Lock()
	s.stall(err)
	s.mu.Unlock()
	return s.explain(err)
}

// awaitOther waits for a frame of another append, on which a decision rests. It fails with errRecheck if
// the frame was taken back.
func (s *sequencer) awaitOther(ctx context.Context, what string, t wal.Ticket) (wal.Offset, error) {
	end, err := t.Wait(ctx)
	if err == nil {
		return end, nil
	}
	if takenBack(t, err) {
		return end, errRecheck
	}
	return end, s.waitFailed(what, t, err)
}

// explain turns an error of the log into one of this package.
func (s *sequencer) explain(err error) error {
	switch {
	case errors.Is(err, wal.ErrBackpressure):
		return &BackpressureError{Chain: s.Chain, Reason: err.Error(), RetryAfter: retryFlush}
	case errors.Is(err, wal.ErrPoisoned):
		return s.poisoned(err)
	case errors.Is(err, wal.ErrFull):
		return &BackpressureError{Chain: s.Chain, Reason: fmt.Sprintf("%s: %v", s.Dir, err), RetryAfter: retryDisk, Full: true}
	case errors.Is(err, wal.ErrClosed):
		return ErrClosed
	}
	return err
}

func (s *sequencer) poisoned(err error) error {
	return &ShardError{
		Chain: s.Chain, Dir: s.Dir, Doing: "append", Err: err,
		Next: "appends are rejected until the writer restarts: check the disk first",
	}
}

func isDone(t wal.Ticket) bool {
	select {
	case <-t.Done():
		return true
	default:
		return false
	}
}

func hasFailed(t wal.Ticket) bool { return isDone(t) && t.Err() != nil }

// writeFailed reports whether an error of t.Wait is the write's own. That the ticket is done
// does not show it: the write may have succeeded just as the wait was cancelled.
func writeFailed(t wal.Ticket, err error) bool {
	return hasFailed(t) && errors.Is(err, t.Err())
}

// takenBack reports whether an error of t.Wait shows that the frame will never be durable. A poisoned
// log cannot tell what a restart will find.
func takenBack(t wal.Ticket, err error) bool {
	return writeFailed(t, err) && !errors.Is(err, wal.ErrPoisoned)
}
