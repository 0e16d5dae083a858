package wal

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/segment"
)

// run is what the committer writes with one write and one fdatasync: frames of
// one segment, maybe that segment's beginning before them and its Seal after.
// Until the committer takes it, it belongs to Log.mu; then to the committer.
type run struct {
	opening   *opening // the segment to make first, or nil
	seal      bool
	copy      bool  // see AppendOptions.Copy
	callers   int64 // appends with AppendOptions.Awaited
	uuid      segment.UUID
	off       int64  // of buf in the segment file
	buf       []byte // frames back to back
	rows      segment.Seq
	consumers []consumerChange
	runLists

	done chan struct{} // closed once err is final
	err  error         // nil: all of it is durable

	waiters atomic.Int32    // goroutines in await
	resumed chan<- struct{} // Log.resumed
}

// runLists describe a run's frames. Later runs reuse their memory.
type runLists struct {
	marks     []int // where in buf each frame begins
	producers []producerChange
}

// producerChange is a batch frame's effect on the producer table.
type producerChange struct {
	segment.Producer
	digest segment.RowsDigest // may be zero
}

// await blocks until the run is done, or returns false if cancel is closed first.
func (r *run) await(cancel <-chan struct{}) (done bool) {
	r.waiters.Add(1)
	if cancel == nil {
		<-r.done // cheaper than a select
		done = true
	} else {
		select {
		case <-r.done:
			done = true
		case <-cancel:
		}
	}
	if r.waiters.Add(-1) == 0 {
		select {
		case r.resumed <- struct{}{}:
		default:
		}
	}
	return done
}

// opening is a segment that does not exist yet.
type opening struct {
	start segment.Start
	uuid  segment.UUID
	bytes []byte // header and SegmentStart frame
	// fresh rules out a spare file. A segment that may stay empty is not sealed, so it
	// would keep the spare's old rows indefinitely.
	fresh bool
}

// consumerChange is a consumer frame's effect on index.json.
type consumerChange struct {
	kind segment.Kind
	segment.Consumer
}

// Ticket is a promise of durability.
type Ticket struct {
	run *run
	end Offset
}

// Wait returns once the frame is fsynced, with the offset after it, or once it
// certainly will not be, with the reason. An error of ctx says only that the
// caller stopped waiting.
func (t Ticket) Wait(ctx context.Context) (Offset, error) {
	select {
	case <-t.run.done:
	default:
		if !t.run.await(ctx.Done()) {
			return Offset{}, context.Cause(ctx)
		}
	}
	if t.run.err != nil {
		return Offset{}, t.run.err
	}
	return t.end, nil
}

// Done is closed when Err is final.
func (t Ticket) Done() <-chan struct{} { return t.run.done }

// Err is nil once the frame is durable; read it after Done.
func (t Ticket) Err() error { return t.run.err }

// AppendBatch queues rows of one stream as one frame and sets b.First to the seq
// of its first row: the log assigns seqs, in the order of the calls. Nothing is
// kept of b. What does not fit a frame is segment.ErrTooLarge; a full queue is
// ErrBackpressure; both leave the log as it was.
func (l *Log) AppendBatch(ctx context.Context, b *segment.Batch) (Ticket, error) {
	return l.AppendWith(ctx, b, AppendOptions{})
}

func (l *Log) appendDigested(b *segment.Batch, d *segment.RowsDigest, packed *segment.Packed) (Ticket, error) {
	b.First = l.head.next
	n := segment.PackedBytes(b, packed)
	extra := 0
	if d != nil {
		extra = maxDigestFrameBytes
	}
	r, err := l.room(n, extra)
	if err == nil && d != nil {
		d.First = b.First
		err = l.enqueueDigest(r, *d)
	}
	if err != nil {
		return Ticket{}, err
	}
	buf, mark := segment.BeginFrame(r.buf)
	if buf, err = segment.AppendPacked(buf, b, packed); err != nil {
		r.buf = buf[:mark]
		return Ticket{}, err
	}
	t, err := l.enqueue(r, buf, mark, segment.KindBatch, segment.Seq(len(b.Rows)))
	if err == nil && b.Producer != "" {
		r.addProducer(b, d)
	}
	return t, err
}

// addProducer replaces the previous batch's entry if it is the same one, as for all batches of a request
// to many streams. The table would keep only the last.
func (r *runLists) addProducer(b *segment.Batch, d *segment.RowsDigest) {
	p := producerChange{Producer: segment.Producer{ID: namespace.Entry(b.Producer), Sequence: b.Sequence, First: b.First, Last: b.Last()}}
	if d != nil {
		p.digest = *d
	}
	if last := len(r.producers) - 1; last >= 0 && r.producers[last].ID == p.ID {
		r.producers = r.producers[:last]
	}
	r.producers = append(r.producers, p)
}

const maxDigestFrameBytes = segment.FrameHeaderBytes + 10 + 8 + 10

func (l *Log) enqueueDigest(r *run, d segment.RowsDigest) error {
	buf, mark := segment.BeginFrame(r.buf)
	_, err := l.enqueue(r, segment.AppendDigest(buf, d), mark, segment.KindDigest, 0)
	return err
}

// QueueSegment is StartSegment without the wait, for a log that already has a segment.
func (l *Log) QueueSegment(s segment.Start) (Ticket, error) {
	if l.State().Segment == 0 {
		return Ticket{}, ErrNoSegment
	}
	r, err := l.queueStart(s)
	return Ticket{run: r}, err
}

// AppendConsumer queues a ConsumerCreate, Ack or ConsumerRemove frame.
func (l *Log) AppendConsumer(ctx context.Context, kind segment.Kind, c segment.Consumer) (Ticket, error) {
	switch kind {
	case segment.KindConsumerCreate, segment.KindAck, segment.KindConsumerRemove:
	default:
		return Ticket{}, fmt.Errorf("%w: %v is not a consumer frame", segment.ErrInvalid, kind)
	}
	if err := ctx.Err(); err != nil {
		return Ticket{}, context.Cause(ctx)
	}
	payload, err := segment.AppendConsumer(nil, c)
	if err != nil {
		return Ticket{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r, err := l.room(len(payload), 0)
	if err != nil {
		return Ticket{}, err
	}
	buf, mark := segment.BeginFrame(r.buf)
	t, err := l.enqueue(r, append(buf, payload...), mark, kind, 0)
	if err == nil {
		r.consumers = append(r.consumers, consumerChange{kind, c})
	}
	return t, err
}

// enqueue finishes the frame that begins at mark and wakes the committer.
func (l *Log) enqueue(r *run, buf []byte, mark int, kind segment.Kind, seqs segment.Seq) (Ticket, error) {
	// The committer seals the header again once it knows the synced offset.
	buf, err := segment.EndFrame(buf, mark, r.uuid, r.off+int64(mark), kind, 0)
	r.buf = buf
	if err != nil {
		return Ticket{}, err
	}
	n := int64(len(buf) - mark)
	r.marks = append(r.marks, mark)
	r.rows += seqs
	l.unflushed += n
	l.queued.Add(1)
	l.head.end += n
	l.head.frames++
	l.head.next += seqs
	switch {
	case l.head.frames == 2:
		l.armAge(l.cfg.SegmentAge)
	case l.age == nil: // of a segment that was open before the last open of the log
		l.armAge(ageLeft(l.head.start, l.cfg.Now(), l.cfg.SegmentAge))
	}
	rows := 0
	if kind == segment.KindBatch {
		rows = int(seqs)
	}
	l.metrics.appended(rows, n)
	if l.together == 0 {
		l.work.Signal()
	}
	return Ticket{r, l.head.offset()}, nil
}

// room returns the run that a frame of n payload bytes goes into, rotating first
// if it would not fit: a frame never straddles segments. extra bytes of other frames go with it.
func (l *Log) room(n, extra int) (*run, error) {
	size := int64(segment.FrameHeaderBytes + n + extra)
	switch {
	case l.closing:
		return nil, ErrClosed
	case l.poison != nil:
		return nil, l.poison
	case l.stall != nil:
		return nil, l.stall
	case l.head.start.ID == 0:
		return nil, ErrNoSegment
	case n > segment.MaxFrameBytes:
		return nil, fmt.Errorf("%w: frame of %d bytes, at most %d; append fewer rows at once", segment.ErrTooLarge, n, segment.MaxFrameBytes)
	case l.unflushed+size > 2*l.cfg.SegmentBytes:
		l.metrics.refused.Add(1)
		return nil, ErrBackpressure
	}
	// A segment that holds its SegmentStart alone takes any frame: the next one
	// would have no more room.
	full := l.head.frames > 1 && l.head.end+size+sealFrameBytes > l.cfg.SegmentBytes
	if l.head.open && (full || l.head.start.ID == l.superseded) {
		l.queueSeal()
	}
	if !l.head.open {
		if err := l.queueNext(); err != nil {
			return nil, err
		}
	}
	return l.tail(), nil
}

// tail is the run that the head segment's next frame goes into.
func (l *Log) tail() *run {
	if n := len(l.queue); n > 0 && !l.queue[n-1].seal {
		return l.queue[n-1]
	}
	return l.push(&run{uuid: l.head.uuid, off: l.head.end})
}

// push queues a run, with a buffer that was used before if there is one.
func (l *Log) push(r *run) *run {
	r.done, r.resumed = make(chan struct{}), l.resumed
	if n := len(l.spare); n > 0 {
		r.buf, l.spare = l.spare[n-1][:0], l.spare[:n-1]
	}
	if n := len(l.spareLists); n > 0 {
		r.runLists, l.spareLists = l.spareLists[n-1], l.spareLists[:n-1]
	}
	l.queue = append(l.queue, r)
	l.work.Signal()
	return r
}
