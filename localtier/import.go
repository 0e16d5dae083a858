package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// importTurnBytes is about how much of an import is queued before other appends get the append lock.
const importTurnBytes = 256 << 10

// importJob queues the frames of one topic.Imported. Each turn compares offsets again, so whatever
// happens between turns, the partition gets a prefix of the frames.
type importJob struct {
	s      *shardLog
	stream string
	closed *atomic.Bool
	frames []partitions.ImportFrame // not queued yet
	sizes  []int64                  // of each of them

	ticket wal.Ticket // of the last queued frame
	last   segment.Seq
}

// run waits out backpressure, because a refusal would also fail the spans that are pipelined after this one.
func (j *importJob) run(ctx context.Context) error {
	err := j.measure()
	for err == nil && len(j.frames) > 0 {
		if err = j.turn(ctx); errors.Is(err, ErrBackpressure) && pause(ctx, retryFlush) {
			err = nil
		}
	}
	if err == nil || j.ticket == (wal.Ticket{}) {
		return err
	}
	// The importer continues at the partition's end, which includes these frames only once they are published.
	j.s.sealer.Want(j.s.wal.State().Segment)
	return uncertain(err)
}

// measure refuses a record that exceeds a frame before any is queued.
func (j *importJob) measure() error {
	j.sizes = make([]int64, len(j.frames))
	for i := range j.frames {
		f, size := &j.frames[i], int64(headBytes+len(partitions.ImportProducer))
		for r := range f.Rows {
			size += int64(rowBytes(&f.Rows[r]))
		}
		if len(f.Rows) == 1 && size > segment.MaxFrameBytes {
			return fmt.Errorf("%w: the record at offset %d of stream %q takes %d bytes, and the limit is %d; delete it from the source, or leave its topic out",
				ErrTooLarge, f.From, j.stream, size, segment.MaxFrameBytes)
		}
		f.Packed, j.sizes[i] = packIfFits(f.Packed, size+segment.FrameHeaderBytes)
	}
	return nil
}

func (j *importJob) turn(ctx context.Context) error {
	n, size := 1, j.sizes[0]
	for ; n < len(j.frames) && size+j.sizes[n] <= min(importTurnBytes, j.s.cfg.MaxUnpublished); n++ {
		size += j.sizes[n]
	}
	if size > j.s.cfg.MaxUnpublished {
		return fmt.Errorf("%w: the batch at offset %d of stream %q takes %d bytes, and this writer can queue %d; raise its limit on unpublished bytes",
			ErrTooLarge, j.frames[0].From, j.stream, size, j.s.cfg.MaxUnpublished)
	}
	from := j.frames[0].From
	first, queued, err := j.s.enqueueImport(ctx, partitions.NewImport(j.stream, from, j.frames[:n], j.closed), size)
	if queued.last != (wal.Ticket{}) {
		n = len(queued.earlier) + 1
		j.ticket, j.last = queued.last, first+segment.Seq(j.frames[n-1].To-from)-1
		j.frames, j.sizes = j.frames[n:], j.sizes[n:]
	}
	return err
}

// wait returns once the queued frames are in the bucket.
func (j *importJob) wait(ctx context.Context) error {
	end, err := j.s.awaitDurable(context.WithoutCancel(ctx), j.ticket, j.last)
	if err == nil {
		err = j.s.acknowledge(ctx, end, j.last, AckShared)
	}
	return uncertain(err)
}

// enqueueImport admits an imported append, and takes it through the checks of every other.
func (s *shardLog) enqueueImport(ctx context.Context, a *partitions.Append, size int64) (first segment.Seq, queued tickets, err error) {
	if err = s.refusal(); err == nil && size > 0 {
		err = s.pressure(s.now(), size)
	}
	if err != nil {
		return 0, queued, err
	}
	return s.enqueueIf(ctx, partRequest(a, AckShared), nil, size)
}

// queueImported is the end of enqueue for an import. The number lock is held.
func (s *shardLog) queueImported(a *partitions.Append) (first segment.Seq, queued tickets, _ error) {
	first = s.wal.State().Next
	for i := range a.Import.Frames {
		f := &a.Import.Frames[i]
		frame, err := s.writeImported(a.Stream, f)
		if err != nil {
			return first, queued, s.refusedInLine(err)
		}
		queued.add(frame.ticket)
		s.index.queue(frame)
		s.partitions.Queued(a, first, frame.first+segment.Seq(f.To-f.From)-1)
	}
	return first, queued, nil
}

func (s *shardLog) writeImported(stream string, f *partitions.ImportFrame) (pendingFrame, error) {
	if len(f.Rows) == 0 {
		h := segment.Hole{Stream: stream, Offset: f.From, Rows: uint64(f.To - f.From), Time: f.Time}
		ticket, err := s.wal.AppendHole(context.Background(), &h, 0)
		if errors.Is(err, segment.ErrTooLarge) {
			err = fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return pendingHole(ticket, &h), err
	}
	b := segment.Batch{Stream: stream, Rows: f.Rows, Producer: partitions.ImportProducer, SentBytes: f.SentBytes}
	ticket, err := s.wal.AppendWith(context.Background(), &b, wal.AppendOptions{Packed: f.Packed})
	if err != nil {
		return pendingFrame{}, err
	}
	s.carried.queue(carriedChange{ticket: ticket, kind: segment.KindBatch, producer: segment.Producer{ID: b.Producer, First: b.First, Last: b.Last()}})
	return pendingFrame{ticket: ticket, stream: stream, first: b.First, rows: uint32(len(b.Rows)), bytes: int64(segment.PackedBytes(&b, f.Packed))}, nil
}
