package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// enqueue hands an admitted append to the log. If the log refuses a frame, it also returns the frames
// before that one, which still become durable.
func (p *appendPipeline) enqueue(ctx context.Context, q *request, frames [][]segment.Row, size int64) (queuedFrames, error) {
	q.sumRows()
	for {
		queued, err := p.tryEnqueue(ctx, q, frames, size)
		if err == nil {
			return queued, nil
		}
		if err := p.awaitObstacle(ctx, q, err); err != nil {
			return queued, err
		}
	}
}

func (p *appendPipeline) tryEnqueue(ctx context.Context, q *request, frames [][]segment.Row, size int64) (queuedFrames, error) {
	if err := p.readCondition(ctx, q, len(frames)); err != nil {
		return queuedFrames{}, err
	}
	if err := p.lock(ctx); err != nil {
		return queuedFrames{}, err
	}
	defer p.sequencer.unlock()
	return p.enqueueLocked(ctx, q, frames, size)
}

// awaitObstacle returns nil once an append that failed to be enqueued can try again, or else its error.
func (p *appendPipeline) awaitObstacle(ctx context.Context, q *request, err error) error {
	switch {
	case errors.Is(err, ErrCondition) && q.IfLast != "":
		return p.reportMismatch(ctx, q)
	case errors.Is(err, condition.ErrMoved):
		return awaitClosed(ctx, q.tip.Queued())
	case errors.Is(err, errPaused):
		return awaitClosed(ctx, q.paused)
	case errors.Is(err, partitions.ErrNotLoaded):
		return p.partitions.Load(ctx, q.stream)
	}
	return err
}

// lock takes the append lock, unless it fails.
func (p *appendPipeline) lock(ctx context.Context) error {
	p.acks.Retry(ctx)
	return p.sequencer.lock(ctx)
}

// enqueueLocked confirms what the earlier steps have found, and then writes. The append lock is held.
func (p *appendPipeline) enqueueLocked(ctx context.Context, q *request, frames [][]segment.Row, size int64) (none queuedFrames, _ error) {
	if err := p.retries.confirmNew(q); err != nil {
		return none, err
	}
	if err := p.salvage.Confirm(&q.salvage); err != nil {
		return none, err
	}
	if err := p.pauses.check(q); err != nil {
		return none, err
	}
	if err := p.conditions.Confirm(ctx, q.stream, q.tip); err != nil {
		return none, err
	}
	if err := p.admission.confirmRoom(len(frames), size); err != nil {
		return none, err
	}
	if err := p.setOffsets(q, frames); err != nil {
		return none, err
	}
	if q.partition.Imported() {
		return p.writeImport(q)
	}
	return p.writeRows(q, frames, size)
}

// writeRows writes the frames that admission has cut.
func (p *appendPipeline) writeRows(q *request, frames [][]segment.Row, size int64) (queued queuedFrames, _ error) {
	if q.Ack == AckMirrored {
		p.mirror.CountAppend(size)
	}
	// The mirror's commit overlaps the fsync, unless the caller does not wait for it.
	mirrors := q.Ack == AckMirrored && !q.pending()
	previous := segment.Pos{Epoch: p.Chain.Epoch}
	for i, rows := range frames {
		b := segment.Batch{Stream: q.stream, Rows: rows, SentBytes: partitions.SentBytes(q.partition, i, rows)}
		o := wal.AppendOptions{Packed: q.packed(), Delay: p.writeDelay(q), Copy: mirrors, Awaited: q.awaited}
		digest, hasDigest := q.label(&b, i, previous)
		if hasDigest {
			o.Digest = &digest
		}
		if err := p.writeBatch(q, &b, o, &queued); err != nil {
			return queued, err
		}
		previous.Seq = b.First
	}
	if !q.pending() {
		p.overdue.stored(q.Ack, queued.ticket, queued.last)
	}
	return queued, nil
}

// writeImport writes frames that already have their offsets, and the holes between them.
func (p *appendPipeline) writeImport(q *request) (queued queuedFrames, err error) {
	for _, f := range q.partition.Import.Frames {
		if len(f.Rows) == 0 {
			err = p.writeHole(q, &segment.Hole{Stream: q.stream, Offset: f.From, Rows: uint64(f.To - f.From), Time: f.Time}, &queued)
		} else {
			b := segment.Batch{Stream: q.stream, Rows: f.Rows, Producer: partitions.ImportProducer, SentBytes: f.SentBytes}
			err = p.writeBatch(q, &b, wal.AppendOptions{Packed: f.Packed}, &queued)
		}
		if err != nil {
			return queued, err
		}
	}
	return queued, nil
}

// writeBatch is where rows enter the log, which sets b.First. It takes no context, because an append
// must not be cancelled between two of its frames.
func (p *appendPipeline) writeBatch(q *request, b *segment.Batch, o wal.AppendOptions, queued *queuedFrames) error {
	ticket, err := p.WAL().AppendWith(context.Background(), b, o)
	if err != nil {
		return p.sequencer.frameRefused(err)
	}
	p.noteQueued(q, queued, pendingFrame{
		ticket: ticket, stream: b.Stream, first: b.First, rows: uint32(len(b.Rows)),
		local: q.Ack.needsOnlyDisk(), bytes: int64(segment.PackedBytes(b, o.Packed)),
	})
	if b.Producer != "" {
		p.retries.noteQueued(q, b, o.Digest, ticket)
		p.salvage.NoteQueued(salvage.Producer{ID: b.Producer, Sequence: b.Sequence})
	}
	return nil
}

func (p *appendPipeline) writeHole(q *request, h *segment.Hole, queued *queuedFrames) error {
	ticket, err := p.WAL().AppendHole(context.Background(), h, 0)
	if errors.Is(err, segment.ErrTooLarge) {
		err = fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err != nil {
		return p.sequencer.frameRefused(err)
	}
	p.noteQueued(q, queued, pendingHole(ticket, h))
	return nil
}

// noteQueued tells the append, the index and the partition of a frame that the log has accepted.
func (p *appendPipeline) noteQueued(q *request, queued *queuedFrames, f pendingFrame) {
	queued.add(&f)
	p.index.queue(f)
	if q.partition != nil {
		p.partitions.Queued(q.partition, queued.first, queued.last)
	}
}

// queuedFrames are the frames of an append that the log has accepted. They become durable in order.
type queuedFrames struct {
	first, last segment.Seq  // of their rows
	ticket      wal.Ticket   // of the last frame, or zero if there is none
	earlier     []wal.Ticket // apart, so that an append of one frame allocates nothing
}

func (q *queuedFrames) add(f *pendingFrame) {
	if q.count() == 0 {
		q.first = f.first
	} else {
		q.earlier = append(q.earlier, q.ticket)
	}
	q.ticket, q.last = f.ticket, f.first+segment.Seq(uint64(f.rows)+f.hole)-1
}

func (q *queuedFrames) count() int {
	if q.ticket == (wal.Ticket{}) {
		return 0
	}
	return len(q.earlier) + 1
}

func (q *queuedFrames) tickets() []wal.Ticket {
	if q.count() == 0 {
		return nil
	}
	return append(slices.Clone(q.earlier), q.ticket)
}
