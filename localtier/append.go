package localtier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// append is 03 §1 for one shard: admit, number and queue, wait for the disk,
// answer as asked.
func (s *shardLog) append(ctx context.Context, q *request) (Result, error) {
	if err := s.overdue.admit(ctx, q); err != nil {
		return Result{}, err
	}
	var one [1][]segment.Row // on the stack: nearly every append is one frame
	frames, size, err := s.admit(one[:0], q)
	if err != nil {
		return Result{}, err
	}
	q.awaited = s.waitsBriefly(q, size)
	first, queued, err := s.enqueueIf(ctx, q, frames, size)
	if err != nil {
		return Result{}, s.partly(ctx, first, frames, queued, err)
	}
	if q.awaited {
		defer s.wal.Release()
	}
	res, err := s.answer(ctx, queued.last, q, first)
	if err != nil && isDone(queued.last) && queued.last.Err() != nil {
		err = s.partly(ctx, first, frames, queued, err)
	}
	return res, err
}

// Appends above smallAppendBytes gain more from overlapping with each other than from sharing a sync.
const smallAppendBytes = 8 << 10

// waitsBriefly reports whether an append is small, and its caller waits only for the disk and the mirror.
func (s *shardLog) waitsBriefly(q *request, size int64) bool {
	forUpload := q.pending() || s.waitOf(q.Ack) == sealing.ForUpload
	hasOwnPace := q.partition != nil || s.cfg.WAL.BatchWindow > 0
	return size <= smallAppendBytes && !forUpload && !hasOwnPace
}

// answer waits for the last frame of an append and says where its rows are.
func (s *shardLog) answer(ctx context.Context, last wal.Ticket, q *request, first segment.Seq) (Result, error) {
	rows := len(q.rows)
	end, err := s.awaitCommit(ctx, last, first, rows)
	if err != nil {
		return Result{}, err
	}
	res := s.result(first, first+segment.Seq(rows)-1)
	if q.pending() {
		res.Pending = true
		return res, nil
	}
	noteCaller(s, q.Ack, end.Segment, rows)
	if err := s.acknowledge(ctx, end, res.Last, q.Ack); err != nil {
		return Result{}, err
	}
	s.overdue.finished(q.Ack, res.Last)
	return res, nil
}

// awaitCommit waits until rows are durable, and returns the end of their last frame.
func (s *shardLog) awaitCommit(ctx context.Context, last wal.Ticket, first segment.Seq, rows int) (wal.Offset, error) {
	waiting, committed := s.traced(ctx, Traced{Step: TraceCommit, Rows: rows})
	end, err := last.Wait(waiting)
	committed(err)
	s.settleThrough(first + segment.Seq(rows) - 1)
	if err != nil {
		return end, s.notDurable("append: the rows", last, err)
	}
	return end, nil
}

func (s *shardLog) settleThrough(last segment.Seq) {
	// One of those whose frames one write made durable has them all settled.
	if !s.index.has(last) && s.index.settle() >= s.cfg.MaxStreams {
		s.sealer.WantNow()
	}
}

func (s *shardLog) result(first, last segment.Seq) Result {
	return Result{Epoch: s.chain.Epoch, Shard: s.chain.Shard, Term: s.term, First: first, Last: last}
}

// Token is where one of the rows stands, as a reader is to give it back.
func (r Result) Token(seq segment.Seq) segment.Token {
	return segment.Token{Epoch: r.Epoch, Term: r.Term, Seq: seq}
}

// enqueue numbers the rows and hands them to the committer, in one place and in one
// order. It returns the tickets also of the frames before one that was refused: frames become
// durable in order. An idempotent producer's rows are one frame, and errTaken means
// that its sequence is not the next one.
func (s *shardLog) enqueue(ctx context.Context, q *request, frames [][]segment.Row, size int64) (first segment.Seq, queued tickets, err error) {
	q.sumRows()
	s.acks.Retry(ctx)
	s.number.Lock()
	defer s.number.Unlock()
	if err := ctx.Err(); err != nil {
		return 0, queued, context.Cause(ctx)
	}
	if err := s.unstall(); err != nil {
		return 0, queued, err
	}
	return s.enqueueLocked(ctx, q, frames, size)
}

// enqueueLocked is the part of enqueue that each append of a sharedWrite needs. The number lock is held.
func (s *shardLog) enqueueLocked(ctx context.Context, q *request, frames [][]segment.Row, size int64) (first segment.Seq, queued tickets, err error) {
	p, stream := q.Producer, q.stream
	var digest *segment.RowsDigest
	var packed *segment.Packed
	if q.partition.Produced() {
		digest, packed = q.partition.Digest, q.partition.Packed
	} else if q.needsSum() {
		digest = &segment.RowsDigest{Sum: q.sum, Assigned: q.assigned}
	}
	if err := checkPredecessor(s, q); err != nil {
		return 0, queued, err
	}
	if !(requestFinder{s}).requestUnchanged(q.inRequest) {
		return 0, queued, errTaken
	}
	if p.ID != "" && !s.takeSequence(q) {
		return 0, queued, errTaken
	}
	joins := q.inRequest != nil && q.inRequest.joins
	if joins {
		entry := &q.inRequest.entry
		digest, p.ID = entry.nextDigest(p, len(q.rows)), namespace.InRequest(entry.ID, p.ID)
	}
	if err := s.aliases.checkOrigin(q); err != nil {
		return 0, queued, err
	}
	if err := s.pauses.check(q); err != nil {
		return 0, queued, err
	}
	if q.tip != nil {
		if err := s.confirmTip(ctx, stream, q.tip); err != nil {
			return 0, queued, err
		}
	}
	// All frames of an append or none: only this lock's holder adds to the queue. Of one
	// frame the log says so itself.
	if len(frames) > 1 {
		if waits := s.wal.Unflushed(); waits+size > 2*s.segmentBytes() && waits > 0 {
			return 0, queued, s.refusedByLog(wal.ErrBackpressure)
		}
	}
	if err := s.setOffsets(q, frames); err != nil {
		return 0, queued, err
	}
	if q.partition.Imported() {
		return s.queueImported(q.partition)
	}
	if q.Ack == AckMirrored {
		s.mirror.CountAppend(size)
	}
	// The mirror's commit overlaps the fsync, unless the caller does not wait for it.
	mirrors := q.Ack == AckMirrored && !q.pending()
	var previous segment.Seq
	for i, rows := range frames {
		if i > 0 && p.ID != "" { // only a Kafka batch has several; see partitions.CutBatch
			part := q.partition.Rest[i-1]
			part.LinkTo(segment.Pos{Epoch: s.chain.Epoch, Seq: previous})
			p.Sequence, digest = part.Sequence, part.Digest
		}
		b := segment.Batch{Stream: stream, Rows: rows, Producer: p.ID, Sequence: p.Sequence, SentBytes: partitions.SentBytes(q.partition, i, rows)}
		// The end of ctx is not looked at again: between two frames it would be too late.
		ticket, err := s.wal.AppendWith(context.Background(), &b, wal.AppendOptions{Digest: digest, Packed: packed, Delay: s.writeDelay(q), Copy: mirrors, Awaited: q.awaited})
		if err != nil {
			return first, queued, s.refusedInLine(err)
		}
		queued.add(ticket)
		if previous = b.First; i == 0 {
			first = b.First
		}
		s.index.queue(pendingFrame{
			ticket: ticket, stream: stream, first: b.First, rows: uint32(len(rows)), local: q.Ack.needsOnlyDisk(), bytes: int64(segment.PackedBytes(&b, packed)),
		})
		if q.partition != nil {
			s.partitions.Queued(q.partition, first, b.Last())
		}
		if p.ID != "" {
			change := carriedChange{ticket: ticket, kind: segment.KindBatch, producer: segment.Producer{
				ID: namespace.Entry(p.ID), Sequence: p.Sequence, First: b.First, Last: b.Last(),
			}}
			if digest != nil {
				change.digest = *digest
			}
			if joins {
				q.inRequest.entry.Producer, q.inRequest.entry.Digest = change.producer, change.digest
			}
			s.carried.queue(change)
			s.aliases.note(p, false)
		}
		if i == len(frames)-1 && !q.pending() {
			s.overdue.stored(q.Ack, ticket, b.Last())
		}
	}
	return first, queued, nil
}

func isDone(t wal.Ticket) bool {
	select {
	case <-t.Done():
		return true
	default:
		return false
	}
}

// writeFailed reports whether an error of t.Wait is the write's own. That the ticket is done
// does not show it: the write may have succeeded just as the wait was cancelled.
func writeFailed(t wal.Ticket, err error) bool {
	return isDone(t) && t.Err() != nil && errors.Is(err, t.Err())
}

// refusedInLine is what the log says to a frame; number is held. A log that stalled
// says so to whoever comes next, and those whose write failed may all have gone away.
func (s *shardLog) refusedInLine(err error) error {
	switch {
	case errors.Is(err, wal.ErrBackpressure), errors.Is(err, wal.ErrPoisoned), errors.Is(err, wal.ErrClosed):
	case errors.Is(err, segment.ErrTooLarge), errors.Is(err, segment.ErrInvalid), errors.Is(err, segment.ErrName):
	default:
		s.stall(err) // Resume does nothing on a log that did not stall
	}
	return s.refusedByLog(err)
}

// notDurable is what a wait that ended in an error means to its caller.
func (s *shardLog) notDurable(what string, t wal.Ticket, err error) error {
	switch {
	case errors.Is(err, wal.ErrPoisoned):
		return s.poisoned(err)
	case !writeFailed(t, err): // only the wait ended
		return fmt.Errorf("%s may still become durable: %w", what, err)
	}
	s.number.Lock()
	s.stall(err)
	s.number.Unlock()
	return s.refusedByLog(err)
}

// stall begins a pause after a write that was taken back; number is held. All who hear
// of one failure hear the same error, some of them after the pause.
func (s *shardLog) stall(err error) {
	if s.stalled.IsZero() && (s.resumed == nil || !errors.Is(err, s.resumed)) {
		s.stalled, s.stalledBy = s.now(), err
	}
}

// unstall lets appends in again after a write that was taken back (a full disk),
// a pause after the failure. number is held, so no seq is promised meanwhile.
func (s *shardLog) unstall() error {
	if s.shutBy != nil {
		return s.shutBy
	}
	if s.stalled.IsZero() {
		return nil
	}
	if s.now().Sub(s.stalled) < stallPause {
		return &BackpressureError{
			Chain: s.chain, Reason: "the disk of " + s.dir + " refused a write", RetryAfter: stallPause, Full: errors.Is(s.stalledBy, wal.ErrFull),
		}
	}
	// What was refused leaves the queues before its seqs, and the sequences of its
	// producers, are given out again.
	s.carried.takeBack()
	s.index.settle()
	if err := s.wal.Resume(); err != nil {
		return s.refusedByLog(err)
	}
	s.partitions.RollBack(s.wal.State().Next)
	s.stalled, s.resumed = time.Time{}, s.stalledBy
	return nil
}
