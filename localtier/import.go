package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// importTurnBytes is about how much of an import is queued before other appends get the append lock.
const importTurnBytes = 256 << 10

func (l topicLog) Import(ctx context.Context, stream string, in topic.Imported) (_ topic.Pending, err error) {
	if err := l.check(ctx, stream); err != nil {
		return nil, err
	}
	// An importer relies on refusals and barriers, which show the partition's end. So it needs a confirmed claim.
	if _, err := l.w.route(ctx, stream); err != nil {
		return nil, err
	}
	s, err := l.w.beginAppend(ctx, stream, AckShared)
	if err != nil {
		return nil, err
	}
	defer func() { err = s.auto.endAppend(ctx, AckShared, err) }()
	job := &importJob{pipeline: s.appends, stream: stream, closed: in.Closed}
	wait, err := job.place(ctx, in)
	if err != nil {
		return nil, err
	}
	return startPending(ctx, placement{offset: in.From, time: topic.NoTimestamp, wait: wait}), nil
}

// importJob takes one topic.Imported through the appendPipeline. It queues the frames in turns. Each turn compares
// offsets again, so whatever happens between turns, the partition gets a prefix of the frames.
type importJob struct {
	pipeline *appendPipeline
	stream   string
	closed   *atomic.Bool
	frames   []partitions.ImportFrame // not queued yet
	sizes    []int64                  // of each of them

	ticket wal.Ticket // of the last queued frame
	last   segment.Seq
}

// place queues a barrier, a start or frames, and returns the wait for its acknowledgement.
func (j *importJob) place(ctx context.Context, in topic.Imported) (wait func(context.Context) error, err error) {
	if j.frames, err = partitions.CutImport(j.stream, in); err != nil {
		return nil, asInvalid(err)
	}
	shard := j.pipeline.partitions
	if in.From == in.To {
		barrier := partitions.NewImport(j.stream, in.From, nil, j.closed)
		return func(ctx context.Context) error { return shard.AwaitBarrier(ctx, barrier) }, j.enqueue(ctx, barrier, 0)
	}
	if in.Trimmed {
		start := partitions.NewStart(j.stream, in)
		if err := j.enqueue(ctx, start, 0); err != nil {
			return nil, err
		}
		return shard.SaveStart(ctx, start), nil
	}
	err = j.enqueueAll(ctx)
	j.frames = nil // the wait must not keep the records in memory
	return j.wait, err
}

// enqueueAll waits out backpressure, because a refusal would also fail the spans that are pipelined after this one.
func (j *importJob) enqueueAll(ctx context.Context) error {
	if err := j.measure(); err != nil {
		return err
	}
	for len(j.frames) > 0 {
		err := j.turn(ctx)
		if errors.Is(err, ErrBackpressure) && pause(ctx, retryFlush) {
			continue
		}
		if err != nil {
			return j.abandon(err)
		}
	}
	return nil
}

// abandon returns the error of a job that cannot queue its other frames.
func (j *importJob) abandon(err error) error {
	if j.ticket == (wal.Ticket{}) {
		return err
	}
	// The importer continues at the partition's end, which includes the queued frames only once they are published.
	j.pipeline.sealer.Want(j.pipeline.WAL().State().Segment)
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

// turn queues the next frames, and at least one.
func (j *importJob) turn(ctx context.Context) error {
	limit := j.pipeline.cfg.MaxUnpublished
	n, size := 1, j.sizes[0]
	for ; n < len(j.frames) && size+j.sizes[n] <= min(importTurnBytes, limit); n++ {
		size += j.sizes[n]
	}
	from := j.frames[0].From
	if size > limit {
		return fmt.Errorf("%w: the batch at offset %d of stream %q takes %d bytes, and this writer can queue %d; raise its limit on unpublished bytes",
			ErrTooLarge, from, j.stream, size, limit)
	}
	return j.enqueue(ctx, partitions.NewImport(j.stream, from, j.frames[:n], j.closed), size)
}

// enqueue admits frames and hands them to the log. It advances the job past the frames that the log has accepted.
func (j *importJob) enqueue(ctx context.Context, a *partitions.Append, size int64) error {
	if err := j.pipeline.admission.admitBytes(size); err != nil {
		return err
	}
	queued, err := j.pipeline.enqueue(ctx, partRequest(a, AckShared), nil, size)
	if n := queued.count(); n > 0 {
		j.ticket, j.last = queued.ticket, queued.last
		j.frames, j.sizes = j.frames[n:], j.sizes[n:]
	}
	return err
}

// wait returns once the queued frames are absorbed.
func (j *importJob) wait(ctx context.Context) error {
	end, err := j.pipeline.durability.awaitDetached(ctx, j.ticket, j.last)
	if err != nil {
		return uncertain(err)
	}
	return uncertain(j.pipeline.durability.waitShared(ctx, end.Segment))
}
