package localtier

import (
	"context"
	"slices"
	"sync"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// carried is the state that every SegmentStart repeats, so that any suffix of the
// chain rebuilds it: durable consumers and idempotent producers. It is kept as of the
// last durable frame, with what is queued in the log behind it, in the log's order.
// So a SegmentStart that is queued between two frames repeats exactly the frames before
// it, and a write that was taken back takes its changes back by leaving the queue.
//
// Frames are numbered under the append lock, and so are the changes here. mu is the
// last lock of all: the log asks for a SegmentStart with its own lock held, so nothing is
// called from under mu that takes another, except the window.
type carried struct {
	mu        sync.Mutex
	cursors   map[string]segment.Seq // durable
	producers *segment.Producers     // durable

	window *producerwindow.Window // has what producers evicts; nil until the shard serves

	pending []*carriedChange // queued behind them
	// The last pending change of each name.
	cursorOf    map[string]*carriedChange
	producerOf  map[string]*carriedChange
	mostPending int // at any time so far
	consumersN  int // consumers there will be when all that is pending is durable

	// removed has, of each consumer that was removed, the segment that says so; below
	// sealFirst they are not remembered one by one.
	removed   map[string]segment.ID
	sealFirst segment.ID

	// unconfirmed maps each consumer whose creation no caller has seen published to a segment
	// at or after the one that created it.
	unconfirmed map[string]segment.ID
	// acked maps each consumer to the end of its last acknowledgement since the shard started.
	acked map[string]wal.Offset
}

// carriedChange is a frame that was handed to the log.
type carriedChange struct {
	ticket   wal.Ticket
	kind     segment.Kind     // KindBatch: of a producer
	consumer segment.Consumer // as it stands after the frame
	producer segment.Producer
	digest   segment.RowsDigest // of the producer's rows; zero if keyed
}

// restart takes the state that a log, a SegmentStart or a chain row gives.
func (c *carried) restart(consumers []segment.Consumer, producers []segment.Producer, digests ...segment.RowsDigest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cursors = make(map[string]segment.Seq, len(consumers))
	for _, x := range consumers {
		c.cursors[x.Name] = x.Cursor
	}
	c.producers = segment.NewProducers(producers)
	c.producers.AddDigests(digests...)
	c.pending = nil
	c.cursorOf, c.producerOf = make(map[string]*carriedChange), make(map[string]*carriedChange)
	c.consumersN = len(c.cursors)
	c.acked = make(map[string]wal.Offset)
	c.removed, c.unconfirmed = make(map[string]segment.ID), make(map[string]segment.ID)
}

func (c *carried) evictInto(window *producerwindow.Window, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.window = window
	c.producers.EvictTo(limit, window.Add)
}

// recent copies the durable producers. They include every append before next, which is at most durable.
func (c *carried) recent(durable segment.Seq) (_ producerwindow.Recent, next segment.Seq) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	next = durable
	for _, ch := range c.pending {
		if ch.kind == segment.KindBatch {
			next = min(next, ch.producer.First)
		}
	}
	return producerwindow.RecentOf(c.producers), next
}

// fill sets the consumers, producers and digests of a SegmentStart that is queued now.
func (c *carried) fill(start *segment.Start) {
	c.mu.Lock()
	defer c.mu.Unlock()
	start.Consumers = c.queuedConsumers()
	if start.ProducersFrom != 0 {
		return
	}
	start.Producers = c.queuedProducers()
	for _, p := range start.Producers {
		if ch := c.producerOf[p.ID]; ch != nil {
			if ch.digest.First != 0 {
				start.Digests = append(start.Digests, ch.digest)
			}
		} else if d, ok := c.producers.Digest(p); ok {
			start.Digests = append(start.Digests, d)
		}
	}
}

// digest returns the digest of a durable append. current is false if that is no longer
// its producer's last one.
func (c *carried) digest(p segment.Producer) (d segment.RowsDigest, found, current bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	last, known := c.producers.Get(p.ID)
	if !known && c.window != nil {
		evicted, _ := c.window.Get(p.ID)
		current = evicted.Producer == p
		return evicted.Digest, current && evicted.HasDigest(), current
	}
	d, found = c.producers.Digest(p)
	return d, found, last == p
}

func (c *carried) queuedConsumers() []segment.Consumer {
	if len(c.pending) == 0 {
		return segment.ListConsumers(c.cursors)
	}
	cursors := make(map[string]segment.Seq, c.consumersN)
	for name, cursor := range c.cursors {
		cursors[name] = cursor
	}
	for _, ch := range c.pending {
		if ch.kind != segment.KindBatch {
			segment.ApplyConsumer(cursors, ch.kind, ch.consumer)
		}
	}
	return segment.ListConsumers(cursors)
}

func (c *carried) listProducers() []segment.Producer {
	if c.producers == nil {
		return nil
	}
	return c.producers.List()
}

// queuedProducers is segment.ApplyProducer over all that is pending, at the price of
// one walk: who has a pending append was used after those who have none.
func (c *carried) queuedProducers() []segment.Producer {
	out := c.listProducers()
	if len(c.producerOf) > 0 {
		out = slices.DeleteFunc(out, func(p segment.Producer) bool { return c.producerOf[p.ID] != nil })
	}
	for _, ch := range c.pending {
		if ch.kind == segment.KindBatch && c.producerOf[ch.producer.ID] == ch {
			out = append(out, ch.producer)
		}
	}
	if len(out) > segment.MaxProducers {
		return segment.NewProducers(out).List()
	}
	return out
}

// replaces reports whether the previous change has no effect, because this one has the same entry and
// the same write. That is so for the batches of a request to many streams.
func (ch *carriedChange) replaces(previous *carriedChange) bool {
	batches := ch.kind == segment.KindBatch && previous.kind == segment.KindBatch
	return batches && ch.ticket.Done() == previous.ticket.Done() && ch.producer.ID == previous.producer.ID
}

// apply is the frame's effect.
func (ch *carriedChange) apply(cursors map[string]segment.Seq, producers *segment.Producers) {
	if ch.kind == segment.KindBatch {
		segment.ApplyDigested(producers, ch.producer, ch.digest)
		return
	}
	segment.ApplyConsumer(cursors, ch.kind, ch.consumer)
}

// queue notes a frame that was handed to the log. Callers hold the append lock, so
// that the order here is the log's.
func (c *carried) queue(ch carriedChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	switch ch.kind {
	case segment.KindBatch:
		c.producerOf[ch.producer.ID] = &ch
	case segment.KindConsumerCreate:
		c.consumersN++
		c.cursorOf[ch.consumer.Name] = &ch
	case segment.KindConsumerRemove:
		c.consumersN--
		c.cursorOf[ch.consumer.Name] = &ch
	default:
		c.cursorOf[ch.consumer.Name] = &ch
	}
	c.pending = append(c.pending, &ch)
	c.mostPending = max(c.mostPending, len(c.pending))
}

// settle moves what became durable over, in order, and drops what never will; mu is
// held. What was refused is dropped before anything is numbered behind it: the log
// takes nothing until sequencer.resume has run.
func (c *carried) settle() {
	n := c.finished()
	if n == 0 {
		return
	}
	for i, ch := range c.pending[:n] {
		if i+1 < n && c.pending[i+1].replaces(ch) {
			continue
		}
		// The ticket is done, so this does not wait.
		if end, err := ch.ticket.Wait(context.Background()); err == nil {
			ch.apply(c.cursors, c.producers)
			c.trackChange(ch, end)
		}
	}
	c.unlist(c.pending[:n])
	if c.pending = slices.Delete(c.pending, 0, n); len(c.pending) == 0 {
		c.consumersN = len(c.cursors)
	}
}

// finished counts the leading changes whose write has ended. Many of them share one.
func (c *carried) finished() int {
	for i, ch := range c.pending {
		sameWrite := i > 0 && ch.ticket.Done() == c.pending[i-1].ticket.Done()
		if !sameWrite && !isDone(ch.ticket) {
			return i
		}
	}
	return len(c.pending)
}

// unlist removes the leading changes from cursorOf and producerOf.
func (c *carried) unlist(changes []*carriedChange) {
	// Clearing a map takes time for its largest size so far, so it pays only for many changes.
	const many = 16
	if len(changes) == len(c.pending) && len(changes) >= many && len(changes)*many >= c.mostPending {
		clear(c.cursorOf)
		clear(c.producerOf)
		return
	}
	for _, ch := range changes {
		if c.cursorOf[ch.consumer.Name] == ch {
			delete(c.cursorOf, ch.consumer.Name)
		}
		if c.producerOf[ch.producer.ID] == ch {
			delete(c.producerOf, ch.producer.ID)
		}
	}
}

// takeBack forgets what a write that was taken back had carried, and waits until it is
// known what that is. The append lock is held, so nothing is queued meanwhile; what is under
// way ends with one write of the disk.
func (c *carried) takeBack() {
	c.mu.Lock()
	pending := slices.Clone(c.pending)
	c.mu.Unlock()
	for _, ch := range pending {
		<-ch.ticket.Done()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
}

// consumer is a consumer's cursor as of what is queued; ch is the frame that the
// answer rests on if that is not durable yet.
func (c *carried) consumer(name string) (cursor segment.Seq, stands bool, ch *carriedChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	if ch = c.cursorOf[name]; ch != nil {
		return ch.consumer.Cursor, ch.kind != segment.KindConsumerRemove, ch
	}
	cursor, stands = c.cursors[name]
	return cursor, stands, nil
}

// cursor is a consumer's durable cursor.
func (c *carried) cursor(name string) (cursor segment.Seq, stands bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	cursor, stands = c.cursors[name]
	return cursor, stands
}

// producer is a producer's last append as of what is queued, and likewise.
func (c *carried) producer(id string) (p segment.Producer, known bool, ch *carriedChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	if ch = c.producerOf[id]; ch != nil {
		return ch.producer, true, ch
	}
	if c.producers == nil {
		return p, false, nil
	}
	if p, known = c.producers.Get(id); known || c.window == nil {
		return p, known, nil
	}
	evicted, known := c.window.Get(id)
	return evicted.Producer, known, nil
}

func (c *carried) producerCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	return c.producers.Len()
}

// room says whether one more consumer may be made.
func (c *carried) room() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.consumersN < segment.MaxConsumers
}

// remove notes the segment that a consumer's removal went into.
func (c *carried) remove(name string, id segment.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.removed) >= segment.MaxConsumers {
		c.sealFirst = id
		clear(c.removed)
	}
	c.removed[name] = id
}

// lastRemoval returns the last segment that may hold a removal of the consumer. It must be
// published before the name is used again. The catalog lowers no cursor, so it has to see the
// removal first, and after a restart a name in the catalog then means the current consumer.
func (c *carried) lastRemoval(name string) segment.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(c.removed[name], c.sealFirst)
}

// consumers is the durable ones, by name.
func (c *carried) consumers() []segment.Consumer {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	return segment.ListConsumers(c.cursors)
}

// holding is the cursors that retention must not pass: the durable ones, and those
// that are being made. An acknowledgement or a removal that is not durable yet counts
// for nothing. Callers hold shardLog.cursors, so that none is made meanwhile.
func (c *carried) holding() []segment.Consumer {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	cursors := make(map[string]segment.Seq, c.consumersN)
	for name, cursor := range c.cursors {
		cursors[name] = cursor
	}
	for _, ch := range c.pending {
		if ch.kind == segment.KindConsumerCreate {
			if have, ok := cursors[ch.consumer.Name]; !ok || ch.consumer.Cursor < have {
				cursors[ch.consumer.Name] = ch.consumer.Cursor
			}
		}
	}
	return segment.ListConsumers(cursors)
}
