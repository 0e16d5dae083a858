package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// ackLeader is Kafka's acks=1. It waits as AckLocal does and requests an upload, but does not keep
// other writers from taking the shard over.
const ackLeader Ack = "leader"

const maxReusedRows = 1 << 15

// These limit the retries that a writer verifies against the bucket at one time.
const (
	concurrentRetries = 32
	retryBytes        = 8 << 20
)

var rowBuffers sync.Pool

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

func (l topicLog) Enqueue(ctx context.Context, stream, namespace string, b topic.Batch) (topic.Pending, error) {
	if err := l.check(ctx, stream); err != nil {
		return nil, err
	}
	ack := l.w.atLeastMinimum(l.w.batchAck(b.AckAll || b.Transaction != 0))
	if p := b.Producer; p != nil {
		if p.ID < 0 || p.Epoch < 0 || p.Sequence < 0 {
			return nil, fmt.Errorf("%w: a producer's ID, epoch and sequence cannot be negative", ErrInvalid)
		}
	}
	buffer, ok := rowBuffers.Get().(*topic.RowBuffer)
	if !ok {
		buffer = new(topic.RowBuffer)
	}
	if len(b.Records) <= maxReusedRows {
		defer rowBuffers.Put(buffer)
	}
	q := partRequest(partitions.CutBatch(stream, namespace, b, buffer), ack)
	q.MayRepeat = b.Retries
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
	defer func() { err = s.auto.endAppend(ctx, q.Ack, err) }()
	if err := s.overdue.admit(ctx, q); err != nil {
		return nil, err
	}
	if q.Ack == ackLeader { // so that a failover reports the rows that it may have left behind
		if err := s.localMark.Mark(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.partitions.LoadFence(ctx, q.partition); err != nil {
		return nil, err
	}
	// The parts that are already stored come first. Only the last part needs a wait.
	whole := placement{}
	for before := int64(0); ; {
		if err := s.refusal(); err != nil {
			return nil, err
		}
		part, queued, err := s.placePart(ctx, q, before == 0 && len(q.partition.Rest) == 0)
		switch {
		case errors.Is(err, errTaken), errors.Is(err, partitions.ErrRecheck):
			continue
		case err != nil:
			return nil, err
		case before == 0:
			whole = part
			whole.repeated = !queued
		case part.offset != whole.offset+before:
			whole.offset = -1
		}
		if whole.time, whole.wait, whole.deferrable = max(whole.time, part.time), part.wait, part.deferrable; queued || len(q.partition.Rest) == 0 {
			return startPending(ctx, whole), nil
		}
		q, before = partRequest(q.partition.Rest[0], q.Ack), before+int64(len(q.rows))
	}
}

// placePart finds a part that is already stored, or else queues it with those after it.
func (s *shardLog) placePart(ctx context.Context, q *request, onlyPart bool) (_ placement, queued bool, _ error) {
	if err := s.admitProducer(q); err != nil {
		return placement{}, false, err
	}
	original, err := s.aliases.salvagedBatch(ctx, q)
	if err != nil {
		return placement{}, false, err
	}
	if original.Found() {
		return s.repeatedBatch(q, original), false, nil
	}
	if s.partitions.IsNext(q.partition) {
		p, err := s.enqueueNextBatch(ctx, q)
		return p, true, err
	}
	p, err := s.placeRetry(ctx, q, onlyPart)
	return p, false, err
}

// placeRetry answers a part that is not its producer's next. After a takeover, clients retry batches for
// many partitions at once, so those that need the bucket are verified concurrently.
func (s *shardLog) placeRetry(ctx context.Context, q *request, onlyPart bool) (placement, error) {
	last, err := s.partitions.CheckRetry(ctx, q.partition)
	if err != nil {
		return placement{}, err
	}
	size := q.partition.DetachedBytes()
	if !onlyPart || size > retryBytes || s.hasLocally(last.At) {
		original, err := s.partitions.FindRetry(ctx, q.partition, last)
		if err != nil {
			return placement{}, err
		}
		return s.repeatedBatch(q, original), nil
	}
	size = max(size, retryBytes/concurrentRetries)
	if err := s.limits.retries.Acquire(ctx, size); err != nil {
		return placement{}, err
	}
	retry, found := partRequest(q.partition.Detached(), q.Ack), new(partitions.StoredBatch)
	return placement{time: topic.NoTimestamp, found: found, wait: func(ctx context.Context) (err error) {
		ctx = wakeup.Of(ctx).Start(ctx, fmt.Sprint("retry ", retry.Producer))
		*found, err = s.partitions.FindRetry(ctx, retry.partition, last)
		s.limits.retries.Release(size)
		switch {
		case errors.Is(err, topic.ErrSequence):
			return err
		case err != nil:
			return uncertain(err)
		}
		return s.repeatedBatch(retry, *found).wait(ctx)
	}}, nil
}

func (s *shardLog) hasLocally(at segment.Pos) bool {
	first, _, err := s.localSpan()
	return err == nil && at.Epoch == s.chain.Epoch && at.Seq >= first
}

// repeatedBatch acknowledges the retry of a stored batch.
func (s *shardLog) repeatedBatch(q *request, found partitions.StoredBatch) placement {
	at := found.At
	s.repeated(q, Result{})
	rows := segment.Producer{First: at.Seq, Last: at.Seq + segment.Seq(len(q.rows)) - 1}
	ack := q.Ack
	return placement{offset: found.Offset, time: found.Time, wait: func(ctx context.Context) error {
		if at.Epoch != s.chain.Epoch || found.Offset < 0 { // only published rows can be deleted
			return nil
		}
		return uncertain(s.acknowledge(ctx, wal.Offset{Segment: s.segmentOf(rows)}, rows.Last, ack))
	}}
}

// placement is the result of a batch, once wait has succeeded.
type placement struct {
	offset, time int64 // see topic.Pending
	repeated     bool  // see topic.Pending
	wait         func(context.Context) error
	// deferrable is the batch's ticket, if an earlier batch requests the upload for it.
	deferrable wal.Ticket
	// found is set for a retry whose original is looked up by wait. It replaces offset and time.
	found *partitions.StoredBatch
}

// enqueueNextBatch queues a part and those after it.
func (s *shardLog) enqueueNextBatch(ctx context.Context, q *request) (placement, error) {
	frames, size, err := s.admitParts(q)
	if err != nil {
		return placement{}, err
	}
	client := q.partition.Blocked
	if !s.sealer.AwaitsBurst(s.waitOf(q.Ack), client) {
		q.partition.Burst = nil
	}
	first, queued, refused := s.enqueueIf(ctx, q, frames, size)
	if queued.last == (wal.Ticket{}) {
		return placement{}, refused
	}
	burst := q.partition.Burst
	s.sealer.JoinBurst(s.waitOf(q.Ack), client, burst)
	if burst == nil {
		s.sealer.BatchQueued(s.waitOf(q.Ack), client)
	}
	p, ack, last := placement{offset: q.partition.Offset, time: q.partition.Time()}, q.Ack, first-1
	for _, rows := range frames[:len(queued.earlier)+1] {
		last += segment.Seq(len(rows))
	}
	// Only with a short window does the first batch of a burst request the upload for the others.
	if burst != nil && ack == AckShared && s.sealer.Window() <= sealing.ShortWindow && s.sealer.RepeatsBurst(burst) {
		p.deferrable = queued.last
	}
	leads := p.deferrable == wal.Ticket{}
	p.wait = func(ctx context.Context) error {
		if burst != nil && awaitClosed(ctx, burst) == nil && (leads || !isDone(queued.last)) {
			s.sealer.BatchQueued(s.waitOf(ack), client)
		}
		end, err := s.awaitDurable(context.WithoutCancel(ctx), queued.last, last)
		if _, takenBack := errors.AsType[*BackpressureError](err); takenBack && len(queued.earlier) == 0 {
			return err
		}
		if err = cmp.Or(err, refused); err == nil {
			err = s.acknowledge(ctx, end, last, ack)
		}
		if err == nil {
			s.overdue.finished(ack, last)
		}
		return uncertain(err)
	}
	return p, nil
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
// shard at the latest. A deferrable batch needs one only if Wait finds it unwritten.
type pendingBatch struct {
	placement
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func startPending(ctx context.Context, at placement) *pendingBatch {
	p := &pendingBatch{placement: at}
	if at.deferrable == (wal.Ticket{}) {
		p.start(ctx)
	}
	return p
}

func (p *pendingBatch) start(ctx context.Context) {
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	p.done = make(chan struct{})
	go func() {
		defer close(p.done)
		p.err = p.wait(ctx)
	}()
}

func (p *pendingBatch) Time() int64 { return p.time }

func (p *pendingBatch) Repeated() bool { return p.repeated }

func (p *pendingBatch) Wait(ctx context.Context) (int64, error) {
	if p.done == nil && isDone(p.deferrable) {
		return p.result(p.wait(ctx))
	}
	if p.done == nil {
		p.start(ctx)
	}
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
	return p.result(p.err)
}

func (p *pendingBatch) result(err error) (int64, error) {
	if err != nil {
		return -1, err
	}
	if p.found != nil {
		p.offset, p.time = p.found.Offset, p.found.Time
	}
	return p.offset, nil
}
