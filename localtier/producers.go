package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Producer is an idempotent producer's name, and its own number of this append: one
// more with each append to the same shard. The zero value is none.
type Producer struct {
	ID       string
	Sequence uint64
}

// producerBytes bounds what a producer takes in a batch: its name and two varints.
const producerBytes = segment.MaxProducerName + 2*10

// errTaken: the producer's sequence is not the next one any more, or not yet.
var errTaken = errors.New("not the producer's next sequence")

// appendAs appends unless the sequence was taken: then it answers for who took it.
// Each round waits for another attempt's outcome, or is the last.
func (s *shardLog) appendAs(ctx context.Context, q *request) (Result, error) {
	ack := q.Ack
	for {
		if err := s.awaitWindow(ctx, q.Producer.ID); err != nil {
			return Result{}, err
		}
		res, err := s.appendAsAlias(ctx, q)
		if err == nil && res.Last == 0 {
			res, err = s.retryOfAncestor(ctx, q)
		}
		if err == nil && res.Last == 0 {
			res, err = requestFinder{s}.retryInRequest(ctx, q)
		}
		if err != nil || res.Last != 0 {
			return res, s.confirmRefusal(ctx, q.stream, err)
		}
		if s.nextOf(q.Producer) {
			if res, err = s.appendNext(ctx, q); err != nil {
				q.unstamp()
			}
		} else {
			res, err = s.appendAgain(ctx, q, ack)
		}
		if errors.Is(err, errResent) { // salvage searches only published rows
			return res, cmp.Or(s.flush(ctx), err)
		}
		if !errors.Is(err, errTaken) {
			return res, s.confirmRefusal(ctx, q.stream, err)
		}
	}
}

// confirmOwner returns a *NotOwnerError if the chain was taken over without this writer noticing.
func (s *shardLog) confirmOwner(ctx context.Context, stream string) error {
	row, err := s.catalog.Chain(ctx, s.chain)
	if err != nil {
		return fmt.Errorf("read the chain row: %w", err)
	}
	if row.Term > s.term {
		return &NotOwnerError{Stream: stream, Shard: s.chain.Shard, Owner: row.Address}
	}
	return nil
}

// confirmRefusal lets a *SequenceError through only from the current owner. Clients take it as
// final, and a replaced owner has not seen the producer's later appends.
func (s *shardLog) confirmRefusal(ctx context.Context, stream string, err error) error {
	if !errors.Is(err, ErrSequence) {
		return err
	}
	return cmp.Or(s.confirmOwner(ctx, stream), err)
}

// nextOf says whether the producer's append is to be made now. The answer holds only
// while number is held.
func (s *shardLog) nextOf(p Producer) bool {
	last, known, _ := s.carried.producer(p.ID)
	return !known || p.follows(last.Sequence) || p.Sequence > last.Sequence && s.aliases.followsAlias(p)
}

// appendNext is the append; errTaken if another attempt was faster.
func (s *shardLog) appendNext(ctx context.Context, q *request) (Result, error) {
	if err := s.admitEntry(q.stream, q.Producer.ID); err != nil {
		return Result{}, err
	}
	first, queued, err := s.enqueueOneFrame(ctx, q)
	if err != nil {
		return Result{}, err
	}
	return s.answer(ctx, queued.last, q, first)
}

func (s *shardLog) enqueueOneFrame(ctx context.Context, q *request) (first segment.Seq, queued tickets, err error) {
	var one [1][]segment.Row
	frames, size, err := s.admitFrame(one[:0], q)
	if err != nil {
		return 0, queued, err
	}
	return s.enqueueIf(ctx, q, frames, size)
}

// admitFrame is admit for rows that must fit one frame with their producer. to is empty.
func (s *shardLog) admitFrame(to [][]segment.Row, q *request) ([][]segment.Row, int64, error) {
	frames, size, err := s.admit(to, q)
	if size += producerBytes; !fitsOneFrame(frames, size) {
		return nil, 0, fmt.Errorf("%w: one append of an idempotent producer, or one Kafka record, has to fit a frame of %d bytes: append fewer rows at once",
			ErrTooLarge, segment.MaxFrameBytes)
	}
	return frames, size, err
}

func fitsOneFrame(frames [][]segment.Row, size int64) bool {
	return len(frames) <= 1 && size <= segment.FrameHeaderBytes+segment.MaxFrameBytes
}

// appendAgain answers a sequence that is not the next one, once what the answer rests
// on is durable. errTaken: it turned out not to be, or is not taken; look again.
func (s *shardLog) appendAgain(ctx context.Context, q *request, ack Ack) (Result, error) {
	p := q.Producer
	last, known, pending := s.carried.producer(p.ID)
	if !known {
		return Result{}, errTaken
	}
	end, err := s.awaitPending(ctx, pending)
	if err != nil {
		return Result{}, err
	}
	switch {
	case p.follows(last.Sequence):
		return Result{}, errTaken
	case p.Sequence != last.Sequence:
		return Result{}, &SequenceError{Chain: s.chain, Producer: p.ID, Sequence: p.Sequence, Expect: last.Sequence + 1}
	}
	switch same, err := s.isRetry(ctx, q, last); {
	case err != nil:
		return Result{}, err
	case !same:
		// Other rows: their answer would acknowledge what was never written.
		return Result{}, &SequenceError{Chain: s.chain, Producer: p.ID, Sequence: p.Sequence, Expect: last.Sequence + 1, Others: true}
	}
	if ack != AckLocal && pending == nil {
		end.Segment = s.segmentOf(last)
	}
	if err := s.acknowledge(ctx, end, last.Last, ack); err != nil {
		return Result{}, err
	}
	return s.repeated(q, s.result(last.First, last.Last)), nil
}

// repeated counts a retry and returns its result.
func (s *shardLog) repeated(q *request, original Result) Result {
	if s.onRetry != nil {
		s.onRetry(q.Producer.ID, len(q.rows))
	}
	original.Repeated = q.ReportRepeat
	return original
}

// awaitPending returns the end of a producer's frame once that is durable, or zero without one. errTaken
// means that the frame was taken back.
func (s *shardLog) awaitPending(ctx context.Context, pending *carriedChange) (wal.Offset, error) {
	if pending == nil {
		return wal.Offset{}, nil
	}
	end, err := pending.ticket.Wait(ctx)
	if err == nil {
		return end, nil
	}
	if writeFailed(pending.ticket, err) && !errors.Is(err, wal.ErrPoisoned) {
		return end, errTaken
	}
	return end, s.notDurable("append: the rows", pending.ticket, err)
}

// isRetry reports whether q has the rows of a durable append. It returns errTaken if the
// producer has appended again meanwhile.
func (s *shardLog) isRetry(ctx context.Context, q *request, last segment.Producer) (bool, error) {
	if sameCount := segment.Seq(len(q.rows)) == last.Last-last.First+1; !sameCount || q.Keyed {
		return sameCount, nil
	}
	switch d, found, current := s.carried.digest(last); {
	case !current:
		return false, errTaken
	case found:
		return q.matches(d), nil
	}
	return s.matchesStored(ctx, q, last)
}

// segmentOf is a segment whose absorb has the producer's rows in the shared tier: theirs,
// or 0 if they are there.
func (s *shardLog) segmentOf(p segment.Producer) segment.ID {
	for _, seg := range s.wal.Sealed() {
		if seg.Base <= p.First && p.First < seg.Next {
			return seg.ID
		}
	}
	// The chain row moves before a segment may be unlinked, so this comes second.
	if s.chainRow().NextSeq > p.Last {
		return 0
	}
	return s.wal.State().Segment // theirs, or one that is absorbed after theirs
}
