package localtier

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// ackLeader is Kafka's acks=1. It waits as AckLocal does and requests an upload, but does not keep
// other writers from taking the shard over.
const ackLeader Ack = "leader"

func (w *Writer) batchAck(all bool) Ack {
	switch {
	case w.opts.Config.Ack == AckShared:
		return AckShared
	case w.opts.mirror.Known() == mirrortable.Enabled:
		return AckMirrored
	case all:
		return AckShared
	}
	return ackLeader
}

func (l partitionLog) Enqueue(ctx context.Context, stream, namespace string, b topic.Batch) (topic.Pending, error) {
	if err := l.check(ctx, stream); err != nil {
		return nil, err
	}
	q := &request{stream: stream, partition: &partitionAppend{produced: true, producer: b.Producer, closed: b.Closed}}
	q.Ack, q.ExactTimes = l.w.atLeastMinimum(l.w.batchAck(b.AckAll)), true
	var link *topic.Link
	if p := b.Producer; p != nil {
		if p.ID < 0 || p.Epoch < 0 || p.Sequence < 0 {
			return nil, fmt.Errorf("%w: a producer's ID, epoch and sequence cannot be negative", ErrInvalid)
		}
		link = &topic.Link{Sequence: p.Sequence, Records: int32(len(b.Records))}
		q.Producer = Producer{ID: batchProducerName(namespace, p.ID, stream), Sequence: sequenceAfter(p, len(b.Records))}
	}
	q.rows = topic.Rows(b.Records, link)
	for {
		pending, err := l.w.enqueueBatch(ctx, q)
		if err == nil {
			return pending, nil
		}
		// A refusal would let the connection's later batches overtake this one.
		if !errors.Is(err, ErrBackpressure) || !pause(ctx, retryFlush) {
			return nil, err
		}
	}
}

func (w *Writer) enqueueBatch(ctx context.Context, q *request) (_ *pendingBatch, err error) {
	s, err := w.beginAppend(ctx, q.stream, q.Ack)
	if err != nil {
		return nil, err
	}
	// A handover need not wait for the acknowledgement: it publishes every queued frame.
	defer func() { err = s.endAppend(ctx, q.Ack, err) }()
	if q.Ack == ackLeader { // so that a failover reports the rows that it may have left behind
		if err := s.markLocal(ctx); err != nil {
			return nil, err
		}
	}
	for {
		if err := s.refusal(); err != nil {
			return nil, err
		}
		pending, err := s.salvagedBatch(ctx, q)
		switch _, next := s.nextBatch(q); {
		case pending != nil || err != nil:
		case next:
			pending, err = s.enqueueNextBatch(ctx, q)
		default:
			pending, err = s.batchAgain(ctx, q)
		}
		if !errors.Is(err, errTaken) {
			return pending, err
		}
	}
}

func (s *shardLog) enqueueNextBatch(ctx context.Context, q *request) (*pendingBatch, error) {
	first, queued, err := s.enqueueOneFrame(ctx, q)
	if err != nil {
		q.unstamp()
		return nil, err
	}
	ack, last := q.Ack, first+segment.Seq(len(q.rows))-1
	return startPending(ctx, q.partition.offset, func(ctx context.Context) error {
		end, err := s.awaitDurable(context.WithoutCancel(ctx), queued.last, last)
		if _, takenBack := errors.AsType[*BackpressureError](err); takenBack {
			return err
		}
		if err == nil {
			err = s.acknowledge(ctx, end, last, ack)
		}
		return uncertain(err)
	}), nil
}

func (s *shardLog) awaitDurable(ctx context.Context, t wal.Ticket, last segment.Seq) (wal.Offset, error) {
	end, err := t.Wait(ctx)
	s.settleThrough(last)
	if err != nil {
		return end, s.notDurable("append: the rows", t, err)
	}
	return end, nil
}

func uncertain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", topic.ErrUncertain, err)
}

// pendingBatch implements topic.Pending. It waits in a goroutine of its own, so that the uploads
// of all shards start at once, in whatever order the caller waits. That goroutine ends with the
// shard at the latest.
type pendingBatch struct {
	offset int64
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func startPending(ctx context.Context, offset int64, wait func(context.Context) error) *pendingBatch {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	p := &pendingBatch{offset: offset, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.err = wait(ctx)
	}()
	return p
}

func (p *pendingBatch) Wait(ctx context.Context) (int64, error) {
	defer p.cancel()
	select {
	case <-p.done:
		wakeup.Yield(ctx)
	case <-ctx.Done():
		select {
		case <-p.done:
		default:
			return -1, uncertain(context.Cause(ctx))
		}
	}
	if p.err != nil {
		return -1, p.err
	}
	return p.offset, nil
}
