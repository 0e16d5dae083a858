package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/internal/marks"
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
	at, err := s.batches.place(ctx, q)
	if err != nil {
		return nil, err
	}
	return startPending(ctx, at), nil
}

// batchPlacer takes one shard's Kafka batches through the appendPipeline. It returns once a batch is
// queued or found, so that a connection's batches stay in order without waiting for each other's fsync.
type batchPlacer struct {
	pipeline  *appendPipeline
	localMark *marks.Local
	localSpan func() (first, next segment.Seq, _ error)
	verifying *semaphore.Weighted // shared by the writer's shards; see retryBytes
}

// place finds the parts of a batch that are already stored, which come first, and queues the others.
func (b *batchPlacer) place(ctx context.Context, q *request) (placement, error) {
	if err := b.admit(ctx, q); err != nil {
		return placement{}, err
	}
	whole, err := b.placePart(ctx, q, len(q.partition.Rest) == 0)
	if err != nil {
		return placement{}, err
	}
	part, offset := whole, whole.offset
	for part.repeated && len(q.partition.Rest) > 0 {
		offset += int64(len(q.rows))
		q = partRequest(q.partition.Rest[0], q.Ack)
		if part, err = b.placePart(ctx, q, false); err != nil {
			return placement{}, err
		}
		if part.offset != offset {
			whole.offset = -1
		}
		// Only the last part needs a wait.
		whole.time, whole.wait, whole.deferrable = max(whole.time, part.time), part.wait, part.deferrable
	}
	return whole, nil
}

// admit has the checks that a batch needs once, however many parts it has.
func (b *batchPlacer) admit(ctx context.Context, q *request) error {
	if err := b.pipeline.overdue.admit(ctx, q); err != nil {
		return err
	}
	if q.Ack == ackLeader { // so that a failover reports the rows that it may have left behind
		if err := b.localMark.Mark(ctx); err != nil {
			return err
		}
	}
	return b.pipeline.partitions.LoadFence(ctx, q.partition)
}

// placePart finds a part that is already stored, or else queues it with those after it.
func (b *batchPlacer) placePart(ctx context.Context, q *request, onlyPart bool) (placement, error) {
	for {
		at, err := b.findOrEnqueue(ctx, q, onlyPart)
		if !errors.Is(err, errRecheck) {
			return at, err
		}
	}
}

func (b *batchPlacer) findOrEnqueue(ctx context.Context, q *request, onlyPart bool) (placement, error) {
	p := b.pipeline
	if err := p.shard.Refusal(); err != nil {
		return placement{}, err
	}
	if err := p.retries.admitBatch(q); err != nil {
		return placement{}, err
	}
	salvaged, err := p.salvage.FindBatch(ctx, &q.salvage, q.attempt())
	if err != nil {
		return placement{}, err
	}
	if salvaged.Found() {
		return b.repeatedBatch(q, salvaged), nil
	}
	if !p.partitions.IsNext(q.partition) {
		return b.placeRetry(ctx, q, onlyPart)
	}
	return b.enqueue(ctx, q)
}

// placeRetry answers a part that is not its producer's next. After a takeover, clients retry batches for
// many partitions at once, so those that need the bucket are verified concurrently.
func (b *batchPlacer) placeRetry(ctx context.Context, q *request, onlyPart bool) (placement, error) {
	last, err := b.pipeline.partitions.CheckRetry(ctx, q.partition)
	if err != nil {
		return placement{}, err
	}
	size := q.partition.DetachedBytes()
	if !onlyPart || size > retryBytes || b.hasLocally(last.At) {
		original, err := b.pipeline.partitions.FindRetry(ctx, q.partition, last)
		if err != nil {
			return placement{}, err
		}
		return b.repeatedBatch(q, original), nil
	}
	size = max(size, retryBytes/concurrentRetries)
	if err := b.verifying.Acquire(ctx, size); err != nil {
		return placement{}, err
	}
	retry, found := partRequest(q.partition.Detached(), q.Ack), new(partitions.StoredBatch)
	return placement{time: topic.NoTimestamp, repeated: true, found: found, wait: func(ctx context.Context) (err error) {
		ctx = wakeup.Of(ctx).Start(ctx, fmt.Sprint("retry ", retry.Producer))
		*found, err = b.pipeline.partitions.FindRetry(ctx, retry.partition, last)
		b.verifying.Release(size)
		switch {
		case errors.Is(err, topic.ErrSequence):
			return err
		case err != nil:
			return uncertain(err)
		}
		return b.repeatedBatch(retry, *found).wait(ctx)
	}}, nil
}

func (b *batchPlacer) hasLocally(at segment.Pos) bool {
	first, _, err := b.localSpan()
	return err == nil && at.Epoch == b.pipeline.Chain.Epoch && at.Seq >= first
}

// repeatedBatch acknowledges the retry of a stored batch.
func (b *batchPlacer) repeatedBatch(q *request, found partitions.StoredBatch) placement {
	p, ack, transactional := b.pipeline, q.Ack, q.partition.Transactional()
	p.retries.repeated(q, Result{})
	first, last := found.At.Seq, found.At.Seq+segment.Seq(len(q.rows))-1
	return placement{offset: found.Offset, time: found.Time, repeated: true, wait: func(ctx context.Context) error {
		if found.At.Epoch != p.Chain.Epoch || found.Offset < 0 { // only published rows can be deleted
			return nil
		}
		if err := p.durability.acknowledgeStored(ctx, wal.Offset{}, first, last, ack); err != nil {
			return uncertain(err)
		}
		if !transactional {
			return nil
		}
		return uncertain(p.durability.awaitCatalog(ctx, p.durability.segmentOf(first, last), last))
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

// enqueue queues a part and those after it.
func (b *batchPlacer) enqueue(ctx context.Context, q *request) (placement, error) {
	p, ack, client := b.pipeline, q.Ack, q.partition.Blocked
	frames, size, err := p.admission.admitParts(q)
	if err != nil {
		return placement{}, err
	}
	if !p.sealer.AwaitsBurst(p.durability.waitOf(ack), client) {
		q.partition.Burst = nil
	}
	queued, refused := p.enqueue(ctx, q, frames, size)
	if queued.count() == 0 {
		return placement{}, refused
	}
	burst := q.partition.Burst
	p.sealer.JoinBurst(p.durability.waitOf(ack), client, burst)
	if burst == nil {
		p.sealer.BatchQueued(p.durability.waitOf(ack), client)
	}
	// Only with a short window does the first batch of a burst request the upload for the others.
	follows := burst != nil && ack == AckShared && p.sealer.Window() <= sealing.ShortWindow && p.sealer.RepeatsBurst(burst)
	batch := queuedBatch{
		ticket: queued.ticket, last: queued.last, severalFrames: queued.count() > 1, refused: refused,
		ack: ack, client: client, burst: burst, follows: follows, transactional: q.partition.Transactional(),
	}
	at := placement{offset: q.partition.Offset, time: q.partition.Time(), wait: func(ctx context.Context) error { return b.await(ctx, batch) }}
	if follows {
		at.deferrable = queued.ticket
	}
	return at, nil
}

// queuedBatch is a Kafka batch that the log has accepted, at least in part.
type queuedBatch struct {
	ticket        wal.Ticket // of its last queued frame
	last          segment.Seq
	severalFrames bool
	refused       error // why the frames after those were not queued, or nil

	ack     Ack
	client  string
	burst   <-chan struct{} // see topic.Batch
	follows bool            // an earlier batch of the burst requests the upload

	transactional bool // a commit relies on the catalog having its rows
}

// await waits for the fsync, and then for the acknowledgement.
func (b *batchPlacer) await(ctx context.Context, batch queuedBatch) error {
	p := b.pipeline
	if batch.burst != nil && awaitClosed(ctx, batch.burst) == nil {
		if wentWithLeader := batch.follows && isDone(batch.ticket); !wentWithLeader {
			p.sealer.BatchQueued(p.durability.waitOf(batch.ack), batch.client)
		}
	}
	end, err := p.durability.awaitDetached(ctx, batch.ticket, batch.last)
	if _, notWritten := errors.AsType[*BackpressureError](err); notWritten && !batch.severalFrames {
		return err
	}
	if err := cmp.Or(err, batch.refused); err != nil {
		return uncertain(err)
	}
	if err := p.acknowledge(ctx, end, batch.last, batch.ack); err != nil {
		return uncertain(err)
	}
	if !batch.transactional {
		return nil
	}
	return uncertain(p.durability.awaitCatalog(ctx, end.Segment, batch.last))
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
