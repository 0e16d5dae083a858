package sim

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/localtier"
)

// acks is a Kafka producer's acknowledgement level.
type acks string

const (
	acksNone   acks = "0"
	acksLeader acks = "1"
	acksAll    acks = "all"
)

func (a acks) pace() time.Duration {
	if a == acksNone {
		return 20 * time.Second
	}
	return 6 * time.Second
}

// ackLeader is what acks=1 promises: as much as ack=local, but a failover does not wait for it.
const ackLeader localtier.Ack = "leader"

// maxInFlight is Kafka's limit for an idempotent producer.
const maxInFlight = 5

// burstPause is how long a connection waits for a producer's next request.
const burstPause = 10 * time.Millisecond

// producer is idempotent. It retries its batches until they are acknowledged, except with acks=0.
type producer struct {
	*topicClient
	acks     acks
	lostAcks int // a percentage
	windows  map[topics.Partition]*window
}

// window is a producer's state in one partition and epoch.
type window struct {
	life    int // of the topic
	next    topic.Producer
	batches []*batch
	done    int // how many of them need no retry
}

// batch is the records of one sequence. Sim.applying guards what changes.
type batch struct {
	topics.Produce
	records []*record
	life    int // of the topic that it was sent to
	serving int // attempts that a writer has received and not yet enqueued
	// lastLife is the newest later topic that existed during such an attempt. A request names its topic,
	// so it is for whichever topic has that name when the batch is enqueued.
	lastLife int
	// inherited means that the catalog has lost the creation of its topic.
	inherited bool

	transaction *transaction // nil for none
}

func (b *batch) partition() topics.Partition {
	return topics.Partition{Topic: b.Topic, Index: b.Partition}
}

func (p *producer) turn() {
	part := partitions[p.rng.IntN(len(partitions))]
	state, w := p.p.sim.check.topicNow(part.Topic), p.windows[part]
	if !state.live() {
		return
	}
	if w == nil || state.life < w.life { // the catalog may have lost a deletion
		w = &window{life: state.life, next: topic.Producer{ID: p.rng.Int64()}}
	} else if w.life != state.life {
		w = &window{life: state.life, next: w.next} // a real producer does not notice
	}
	p.windows[part] = w
	for n := 1 + p.rng.IntN(2); n > 0 && len(w.batches)-w.done < maxInFlight; n-- {
		p.addBatch(part, w)
	}
	if p.send(part); p.acks == acksLeader && p.rng.IntN(100) < p.p.sim.cfg.load.hastyDeletes {
		_ = p.do("delete records", streamOf(part), deleteAllBut(part, 0)) // a failure promises nothing
	}
}

func (p *producer) addBatch(part topics.Partition, w *window) {
	s := p.p.sim
	b := &batch{life: w.life, records: s.model.attempt(p.p, streamOf(part), 1+p.rng.IntN(3), 20)}
	b.Topic, b.Partition, b.AckAll, b.Producer = part.Topic, part.Index, p.acks == acksAll, new(w.next)
	if len(b.records) > 1 {
		b.Blocked = p.p.name
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	for i, r := range b.records {
		r.batch, b.Records = b, append(b.Records, topic.Record{Time: time.Now().Truncate(time.Millisecond).UnixNano(), Value: []byte(r.payload)})
		if s.cfg.cleans() {
			s.addKey(p.rng, r, &b.Records[i])
		}
	}
	if p.rng.IntN(3) > 0 {
		b.Packed = recordstest.Pack(records.Snappy, len(b.Records), func(i int) records.Record { return records.Record(b.Records[i]) })
	}
	b.WireBytes = 61 + 30*len(b.Records) // so that frames and footers carry sizes
	w.batches, w.next.Sequence = append(w.batches, b), w.next.Sequence+int32(len(b.records))
}

// send sends a partition's unacknowledged batches on one connection.
func (p *producer) send(part topics.Partition) {
	k, w := p.p.sim.check, p.windows[part]
	if w == nil || w.done == len(w.batches) {
		return
	}
	batches := w.batches[w.done:]
	receipts, err := send(p.topicClient, "produce", streamOf(part), func(ctx context.Context, t *topicServer) ([]receipt, error) {
		return t.produce(ctx, batches, time.Time{})
	})
	if p.rng.IntN(100) < p.lostAcks {
		receipts, err = nil, errConnReset
	}
	for i, r := range receipts {
		if p.p.hit("produce acks=" + string(p.acks)); p.acks != acksNone {
			k.produced(batches[i], r)
		}
	}
	w.done += len(receipts)
	refused := errors.Is(err, topic.ErrSequence)
	if refused && p.acks != acksNone {
		k.sequenceRefused(w, err)
	}
	if refused || err != nil && p.acks == acksNone {
		p.windows[part] = &window{life: w.life, next: topic.Producer{ID: w.next.ID, Epoch: w.next.Epoch + 1}}
	}
}

// receipt is the acknowledgement of a batch.
type receipt struct {
	offset int64
	ack    localtier.Ack
	from   *topicServer
	log    broker.Log
}

// produce returns the receipts of the batches before the first that failed.
func (t *topicServer) produce(ctx context.Context, batches []*batch, connected time.Time) (receipts []receipt, failed error) {
	var queued []topic.Pending
	var refused error
	burst := make(chan struct{})
	for _, b := range batches {
		r := receipt{from: t, ack: t.promisedFor(b)}
		var pending topic.Pending
		if pending, refused = t.enqueue(ctx, b, connected, burst); refused != nil {
			break
		}
		r.log = t.stack.Broker.StreamLog(b.records[0].stream)
		queued, receipts = append(queued, pending), append(receipts, r)
	}
	// A connection ends a burst at once if its client can send no more, and otherwise after a pause.
	if len(batches) > 1 {
		close(burst)
	} else {
		time.AfterFunc(burstPause, func() { close(burst) })
	}
	for i, pending := range queued {
		switch offset, err := pending.Wait(ctx); {
		case failed != nil:
		case err != nil:
			receipts, failed = receipts[:i], err
		default:
			receipts[i].offset = offset
		}
	}
	return receipts, cmp.Or(failed, refused)
}

func (t *topicServer) promisedFor(b *batch) localtier.Ack {
	switch {
	case t.p.sim.cfg.mirror:
		return t.p.promised(localtier.AckMirrored)
	case b.AckAll || b.transaction != nil:
		return localtier.AckShared
	}
	return t.p.promised(ackLeader)
}

// enqueue drops a batch for an earlier topic, so that the checks know which topic a record is for.
func (t *topicServer) enqueue(ctx context.Context, b *batch, connected time.Time, burst <-chan struct{}) (topic.Pending, error) {
	s := t.p.sim
	if !s.check.isNewest(b.Topic, b.life) {
		return nil, topics.ErrNoTopic
	}
	serving := func(n int) {
		s.applying.Lock()
		defer s.applying.Unlock()
		b.serving += n
	}
	serving(1)
	defer serving(-1)
	req := b.Produce
	req.Connected, req.Burst = connected, burst
	refused := s.check.beginProduce(b)
	pending, err := t.topics().Produce(ctx, req)
	if errors.Is(err, topic.ErrImporting) && t.p.alive() {
		refused()
	}
	if errors.Is(err, topic.ErrProducerLimit) {
		t.p.hit("producer delayed")
	}
	return pending, err
}
