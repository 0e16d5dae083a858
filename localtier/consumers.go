package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// ConsumerStatus is a durable consumer of a shard.
type ConsumerStatus struct {
	Name   string
	Cursor segment.Seq // last acknowledged; 0: none
	Lag    uint64      // visible rows after it
}

// controlRoom is what consumer frames may add to the unpublished bytes beyond the cap
// that rows meet: acknowledgements free disks, and are not to stop with appends.
const controlRoom = segment.MinSegmentBytes

// CreateConsumer makes a durable consumer whose first row is the one after `after`: 0
// is the oldest row that the shard has not given up, and beyond the end the next that
// will be appended. One that stands is returned as it is.
//
// On return the consumer is published: it survives a takeover, and retention waits for it.
// The call therefore waits while the bucket or the catalog is unreachable.
//
// Nothing was written: *NotOwnerError, *segment.NameError, ErrTooManyConsumers (at most
// segment.MaxConsumers a shard), *BackpressureError, ErrClosed. After anything else it
// may stand or not: ask again.
func (w *Writer) CreateConsumer(ctx context.Context, shard segment.Shard, name string, after segment.Seq) (ConsumerStatus, error) {
	s, err := w.served(ctx, shard)
	if err != nil {
		return ConsumerStatus{}, err
	}
	return s.createConsumer(ctx, name, after)
}

// Ack moves a consumer's cursor to seq: it has done with the rows up to there. It never
// goes back: a lower seq is answered with the cursor as it stands, once that is durable.
// A seq beyond the last durable row is ErrInvalid, an unknown name ErrNoConsumer. An
// owner that was fenced or whose lease ran out takes none: somebody else may move the
// cursor by then.
//
// If the deployment has a minimum acknowledgement, Ack waits like an append at that level, and RemoveConsumer
// like an AckShared append.
func (w *Writer) Ack(ctx context.Context, shard segment.Shard, name string, seq segment.Seq) (ConsumerStatus, error) {
	s, err := w.served(ctx, shard)
	if err != nil {
		return ConsumerStatus{}, err
	}
	k, err := s.changeConsumer(ctx, consumerRequest{name: name, decide: func(cursor segment.Seq, stands bool) (change, error) {
		switch last := s.lastDurable(); {
		case !stands:
			return change{}, s.noConsumer(name)
		case seq > last:
			return change{}, fmt.Errorf("%w: consumer %q acknowledges seq %d of chain %s, whose last row is %d", ErrInvalid, name, seq, s.chain, last)
		case seq <= cursor:
			return change{cursor: cursor}, nil
		}
		return change{segment.KindAck, seq}, nil
	}})
	if err != nil {
		return ConsumerStatus{}, err
	}
	if err := s.durability.meetMinimumAck(ctx, segment.Consumer{Name: name, Cursor: k.Cursor}, s.carried.ackedAt(name)); err != nil {
		return ConsumerStatus{}, err
	}
	return k, nil
}

// RemoveConsumer forgets a consumer and its cursor. It is durable on return.
// ErrNoConsumer: there is none.
func (w *Writer) RemoveConsumer(ctx context.Context, shard segment.Shard, name string) error {
	s, err := w.served(ctx, shard)
	if err != nil {
		return err
	}
	_, err = s.changeConsumer(ctx, consumerRequest{name: name, decide: func(cursor segment.Seq, stands bool) (change, error) {
		if !stands {
			return change{}, fmt.Errorf("%w: chain %s has no consumer %q; see strandline consumers ls %d --epoch %d",
				ErrNoConsumer, s.chain, name, s.chain.Shard, s.chain.Epoch)
		}
		return change{segment.KindConsumerRemove, cursor}, nil
	}})
	if err != nil && !errors.Is(err, ErrNoConsumer) { // after a failed attempt, a client takes that for success
		return err
	}
	return cmp.Or(s.durability.meetMinimumAck(ctx, segment.Consumer{Name: name}, wal.Offset{Segment: s.carried.lastRemoval(name)}), err)
}

// Consumers lists the shard's consumers by name, as they are durable.
func (w *Writer) Consumers(ctx context.Context, shard segment.Shard) ([]ConsumerStatus, error) {
	s, err := w.served(ctx, shard)
	if err != nil {
		return nil, err
	}
	if err := s.unreadableNow(); err != nil {
		return nil, err
	}
	return s.consumers(), nil
}

// served finds a shard that is served here.
func (w *Writer) served(ctx context.Context, shard segment.Shard) (*shardLog, error) {
	if s, err := w.awaitShard(ctx, shard); s != nil || err != nil {
		return s, err
	}
	return nil, w.notServed(ctx, shard)
}

// servedToAppend is served for a step of an append; see awaitShardToAppend.
func (w *Writer) servedToAppend(ctx context.Context, shard segment.Shard, ack Ack) (*shardLog, error) {
	if s, err := w.awaitShardToAppend(ctx, shard, ack); s != nil || err != nil {
		return s, err
	}
	return nil, w.notServed(ctx, shard)
}

func (w *Writer) notServed(ctx context.Context, shard segment.Shard) error {
	if uint32(shard) >= w.opts.Topology.Shards {
		return fmt.Errorf("%w: shard %d of %d: epoch %d has only shards 0 to %d; if a reshard removed this shard, pull from all current shards, which deliver its unread rows first",
			ErrInvalid, shard, w.opts.Topology.Shards, w.opts.Topology.Epoch, w.opts.Topology.Shards-1)
	}
	return w.notOwner(ctx, "", shard)
}

func (s *shardLog) noConsumer(name string) error {
	return fmt.Errorf("%w: %q of chain %s: create it first", ErrNoConsumer, name, s.chain)
}

// consumerRequest is what a caller wants of a consumer.
type consumerRequest struct {
	name string
	// decide says which frame it takes, as of what is queued. The append lock is held.
	decide func(cursor segment.Seq, stands bool) (change, error)
	making bool // it may make a consumer: the cursors lock is taken
}

// errRemovalPending means that an earlier removal of the name may not be published yet.
var errRemovalPending = errors.New("the removal must be published first")

// change is the frame that a request takes; of kind 0: none, it is answered with the
// cursor as it is.
type change struct {
	kind   segment.Kind
	cursor segment.Seq
}

func (s *shardLog) createConsumer(ctx context.Context, name string, after segment.Seq) (ConsumerStatus, error) {
	k, err := s.createLocally(ctx, name, after)
	if err != nil {
		return k, err
	}
	return s.confirmConsumer(ctx, k)
}

func (s *shardLog) createLocally(ctx context.Context, name string, after segment.Seq) (ConsumerStatus, error) {
	return s.changeConsumer(ctx, consumerRequest{name: name, making: true, decide: func(cursor segment.Seq, stands bool) (change, error) {
		if stands {
			return change{cursor: cursor}, nil
		}
		if !s.carried.room() {
			return change{}, fmt.Errorf("%w: chain %s has %d: delete an unused one", ErrTooManyConsumers, s.chain, segment.MaxConsumers)
		}
		if s.carried.lastRemoval(name) > s.lastAbsorbed() {
			return change{}, errRemovalPending
		}
		// Rows that are queued become durable before this frame does.
		return change{segment.KindConsumerCreate, max(min(after, s.wal.State().Next-1), s.ChainRow().WatermarkSeq)}, nil
	}})
}

// changeConsumer writes the frame that a request takes and returns once it is durable.
// A request that takes none is answered once all that its answer rests on is durable.
func (s *shardLog) changeConsumer(ctx context.Context, r consumerRequest) (ConsumerStatus, error) {
	if err := segment.CheckConsumer(r.name); err != nil {
		return ConsumerStatus{}, fmt.Errorf("consumer: %w", err)
	}
	for {
		if err := s.controlRefusal(); err != nil {
			return ConsumerStatus{}, err
		}
		got, err := s.numberConsumer(ctx, r)
		if err != nil {
			return ConsumerStatus{}, err
		}
		if got.waits {
			end, err := got.ticket.Wait(ctx)
			wakeup.Yield(ctx)
			switch {
			case err != nil && !got.mine && takenBack(got.ticket, err):
				continue // what the answer rests on was taken back
			case err != nil:
				return ConsumerStatus{}, s.sequencer.waitFailed(fmt.Sprintf("consumer %q: the change", r.name), got.ticket, err)
			}
			if err := s.durability.acknowledge(ctx, end, 0, AckLocal); err != nil {
				return ConsumerStatus{}, err
			}
		}
		if errors.Is(got.refused, errRemovalPending) {
			if err := s.durability.waitShared(ctx, s.carried.lastRemoval(r.name)); err != nil {
				return ConsumerStatus{}, fmt.Errorf("consumer %q was not created, because earlier changes are not published yet; repeat the request: %w", r.name, err)
			}
			continue
		}
		if got.refused != nil {
			return ConsumerStatus{}, got.refused
		}
		return s.lagging(segment.Consumer{Name: r.name, Cursor: got.cursor}), nil
	}
}

// numbered is a request's answer, to be given once the ticket is good.
type numbered struct {
	ticket  wal.Ticket
	waits   bool // there is a ticket
	mine    bool // it is that of the request's own frame
	cursor  segment.Seq
	refused error
}

// lockCursors stops waiting when ctx ends. Retention holds the lock while it saves the ends of
// partitions, which can take long in a bucket outage.
func (s *shardLog) lockCursors(ctx context.Context) error {
	select {
	case s.cursors <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *shardLog) unlockCursors() { <-s.cursors }

// numberConsumer decides on a request and hands its frame to the log, in one place and
// one order with all others. A consumer is made with the cursors lock held: retention,
// which holds it from its plan to its commit, either counts the new one or has moved the
// watermark that it starts at.
func (s *shardLog) numberConsumer(ctx context.Context, r consumerRequest) (numbered, error) {
	if r.making {
		if err := s.lockCursors(ctx); err != nil {
			return numbered{}, err
		}
		defer s.unlockCursors()
	}
	if err := s.sequencer.lock(ctx); err != nil {
		return numbered{}, err
	}
	defer s.sequencer.unlock()
	cursor, stands, pending := s.carried.consumer(r.name)
	do, err := r.decide(cursor, stands)
	if err != nil || do.kind == 0 {
		got := numbered{waits: pending != nil, cursor: do.cursor, refused: err}
		if pending != nil {
			got.ticket = pending.ticket
		}
		return got, nil
	}
	c := segment.Consumer{Name: r.name, Cursor: do.cursor}
	t, err := s.wal.AppendConsumer(context.WithoutCancel(ctx), do.kind, c)
	if err != nil {
		return numbered{}, s.sequencer.frameRefused(err)
	}
	s.carried.queue(carriedChange{ticket: t, kind: do.kind, consumer: c})
	if do.kind == segment.KindConsumerRemove {
		s.carried.remove(r.name, s.wal.State().Segment)
	}
	return numbered{ticket: t, waits: true, mine: true, cursor: do.cursor}, nil
}

// controlRefusal says why the shard takes no consumer frames, or nil.
func (s *shardLog) controlRefusal() error {
	if err := s.Refusal(); err != nil {
		return err
	}
	if _, bytes := s.unpublished(); bytes > s.cfg.MaxUnpublished+controlRoom {
		return &BackpressureError{
			Chain: s.chain, RetryAfter: retryPublish,
			Reason: fmt.Sprintf("%d bytes are waiting to be published, the limit is %d", bytes, s.cfg.MaxUnpublished),
		}
	}
	return nil
}

// consumers is the durable ones, by name.
func (s *shardLog) consumers() []ConsumerStatus {
	cs := s.carried.consumers()
	last := s.visible.last()
	out := make([]ConsumerStatus, len(cs))
	for i, c := range cs {
		out[i] = ConsumerStatusOf(c, last)
	}
	return out
}

func (s *shardLog) lagging(c segment.Consumer) ConsumerStatus {
	return ConsumerStatusOf(c, s.visible.last())
}

// ConsumerStatusOf is a consumer's status on a chain that ends with the row last; 0 if
// it has none. It counts the lag: seqs are gapless over the chain.
func ConsumerStatusOf(c segment.Consumer, last segment.Seq) ConsumerStatus {
	return ConsumerStatus{Name: c.Name, Cursor: c.Cursor, Lag: uint64(max(last, c.Cursor) - c.Cursor)}
}

func (s *shardLog) lastDurable() segment.Seq { return max(s.wal.State().DurableNext, 1) - 1 }
