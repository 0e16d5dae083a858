package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
)

// transactor is a transactional producer. Like Java's, it raises its epoch after a request whose result
// it does not know, so no batch may join a later transaction.
type transactor struct {
	producer
	identity txn.Identity
	ready    bool // it needs no new epoch
	timeout  time.Duration

	connections map[*topicServer]connection
	delayed     []func()
}

// newTransactor uses two lanes, so that producers share lanes, but not always a coordinator.
func newTransactor(c *topicClient) *transactor {
	p := &transactor{producer: producer{topicClient: c, acks: acksAll}, connections: map[*topicServer]connection{}}
	p.identity = newIdentity(idInLane(c.p.name, txn.Lane(c.rng.IntN(2))))
	p.timeout = []time.Duration{10 * time.Second, 20 * time.Second, time.Minute, txn.MaxTimeout}[c.rng.IntN(4)]
	p.timeout = max(p.timeout, 2*c.p.sim.cfg.slow.patience)
	if c.rng.IntN(3) == 0 {
		p.acks = acksLeader // Kafka accepts that
	}
	return p
}

func newIdentity(id string) txn.Identity { return txn.Identity{ID: id, ProducerID: -1, Epoch: -1} }

type connection struct {
	transactions.Connection
	accepted time.Time
}

func (t *topicServer) connect() connection {
	return connection{t.stack.Transactions.Connect(), time.Now()}
}

// coordinated is a server with a client's connection to it.
type coordinated struct {
	*topicServer
	*transactions.Session
	accepted time.Time
}

// tries is how often a request is sent. Without a patient producer, no transaction would outlast an outage.
func (p *transactor) tries() int {
	if p.p.sim.cfg.strict {
		return 16 // about a minute, like Java's max.block.ms
	}
	return 3
}

// retried sends a request several times, each after an error on a new connection.
func retried[T any](p *transactor, what, name string, handle func(context.Context, coordinated) (T, error)) (response T, err error) {
	s := p.p.sim
	for try := 0; try < p.tries() && p.p.pause(p.p.ctx, p.upTo(50*time.Millisecond+time.Duration(try)*time.Second)); try++ {
		p.deliverDelayed()
		to := p.leaderOf(name)
		if to == nil {
			continue
		}
		if _, ok := p.connections[to]; !ok {
			p.connections[to] = to.connect()
		}
		conn := p.connections[to]
		serve := func(ctx context.Context, t *topicServer) (T, error) {
			if s.cfg.Hooks.NoConnectionAge {
				conn = t.connect()
			}
			return handle(ctx, coordinated{t, t.stack.Transactions.For(t.session(), conn.Connection), conn.accepted})
		}
		if what != "init" && p.rng.IntN(100) < s.cfg.txns.delayed {
			p.delayed = append(p.delayed, func() {
				old := &topicClient{p.p, p.rng, map[string]*topicServer{name: to}}
				if _, err := send(old, "late "+what, name, serve); isFinal(err) || chainread.IsAny(err, transactions.ErrOldConnection, topics.ErrOldConnection) {
					p.p.hit("late " + what + " refused")
				}
			})
		} else if response, err = send(p.topicClient, what, name, serve); err == nil || isFinal(err) {
			return response, err
		}
		delete(p.connections, to)
	}
	return response, cmp.Or(err, errConnReset)
}

func isFinal(err error) bool {
	return chainread.IsAny(err, txn.ErrFenced, txn.ErrProducerID, txn.ErrState, topic.ErrSequence, topics.ErrNoTopic, membership.ErrUnknownMember, membership.ErrGeneration)
}

func (p *transactor) deliverDelayed() {
	if len(p.delayed) > 0 && p.rng.IntN(4) == 0 {
		i := p.rng.IntN(len(p.delayed))
		p.delayed[i]()
		p.delayed = slices.Delete(p.delayed, i, i+1)
	}
}

// within is retried for a part of a transaction.
func (p *transactor) within(t *transaction, what, name string, handle func(context.Context, coordinated) error) error {
	_, err := retried(p, what, name, func(ctx context.Context, c coordinated) (struct{}, error) {
		return struct{}{}, p.p.sim.check.admits(t, what, func() error { return handle(ctx, c) })
	})
	return err
}

func (p *transactor) initialise(from txn.Identity) (txn.Identity, error) {
	return retried(p, "init", from.ID, func(ctx context.Context, c coordinated) (txn.Identity, error) {
		defer p.p.sim.check.mayAbort(from.ID)()
		checkEpoch := p.p.sim.check.expectFirstEpoch(from.ID)
		next, err := c.InitProducer(ctx, from, p.timeout)
		if err == nil {
			checkEpoch(next.Epoch)
		}
		return next, err
	})
}

// begin returns nil if the producer could not get an epoch.
func (p *transactor) begin() *transaction {
	if !p.ready {
		next, err := p.initialise(p.identity)
		if isFinal(err) {
			p.identity = newIdentity(p.identity.ID)
			next, err = p.initialise(p.identity)
		}
		if err != nil {
			return nil
		}
		p.identity, p.windows = next, map[topics.Partition]*window{}
	}
	p.ready = false
	return p.p.sim.check.began(p.identity, p.timeout)
}

func (p *transactor) turn() {
	t := p.begin()
	if t == nil {
		return
	}
	var err error
	for n := 1 + p.rng.IntN(3); n > 0 && err == nil; n-- {
		err = p.write(t)
	}
	if err == nil && p.rng.IntN(2) == 0 {
		err = p.sendOwnOffset(t)
	}
	if err != nil || len(t.records) == 0 {
		p.end(t, false)
		return
	}
	p.finish(t)
}

// finish draws the end of a transaction whose requests have all succeeded.
func (p *transactor) finish(t *transaction) {
	load, n := &p.p.sim.cfg.txns, p.rng.IntN(100)
	drawn := func(percent int) bool { n -= percent; return n < 0 }
	if p.chance(load.intruded) {
		p.intrude(t)
	}
	switch p.p.pause(p.p.ctx, p.upTo(load.think)); {
	case drawn(load.aborted):
		if p.ready = p.end(t, false); p.ready && p.chance(load.overtaken) {
			p.writeLate(t)
		}
	case drawn(load.abandoned):
		p.p.pause(p.p.ctx, p.upTo(30*time.Second))
		p.findAbandoned(t)
		p.identity = newIdentity(t.ID)
	case drawn(load.fenced): // by a second instance
		if _, err := p.initialise(newIdentity(t.ID)); err == nil && (p.rng.IntN(2) == 0 && p.write(t) != nil || !p.end(t, true)) {
			p.p.hit("transaction fenced")
		}
	case drawn(load.resumed): // by new processes, as Flink does
		for range 2 {
			p.p.pause(p.p.ctx, p.upTo(15*time.Second))
			clear(p.connections)
			if clear(p.leaders); p.end(t, true) {
				p.p.hit("transaction resumed")
			}
		}
		p.identity = newIdentity(t.ID)
	case drawn(load.trimmed):
		part := t.firstPartition()
		_ = p.do("delete records", streamOf(part), deleteAllBut(part, 0)) // a failure promises nothing
		fallthrough
	default:
		p.ready = p.end(t, true)
		if p.ready {
			p.p.progressed("transaction commit")
		}
	}
}

func (p *transactor) chance(percent int) bool { return percent > 0 && p.rng.IntN(100) < percent }

// write adds a batch to a transaction, unless it draws a deleted topic.
func (p *transactor) write(t *transaction) error {
	k, part := p.p.sim.check, partitions[p.rng.IntN(len(partitions))]
	state := k.topicNow(part.Topic)
	if !state.live() {
		return nil
	}
	if !slices.ContainsFunc(t.records, func(r *record) bool { return r.stream == streamOf(part) }) {
		if err := p.within(t, "add partitions", t.ID, func(ctx context.Context, c coordinated) error {
			results, err := c.AddPartitions(ctx, t.Identity, []topics.Partition{part})
			return cmp.Or(err, cmp.Or(results...))
		}); err != nil {
			return err
		}
	}
	w := cmp.Or(p.windows[part], &window{next: topic.Producer{ID: t.ProducerID, Epoch: t.Epoch}})
	p.windows[part], w.life = w, state.life
	b := p.addBatchOf(t, part)
	receipts, err := retried(p, "produce", streamOf(part), func(ctx context.Context, c coordinated) ([]receipt, error) {
		return c.produceChecked(ctx, b, c.accepted)
	})
	if err == nil {
		k.produced(b, receipts[0])
	}
	return err
}

// writeLate delivers a batch after the abort of its transaction, before the producer raises its epoch.
// The connection is new, so that its age does not give the batch away.
func (p *transactor) writeLate(t *transaction) {
	part := t.firstPartition()
	b := p.addBatchOf(t, part)
	p.ready = false
	receipts, err := send(p.topicClient, "produce after the abort", streamOf(part), func(ctx context.Context, to *topicServer) ([]receipt, error) {
		return to.produceChecked(ctx, b, time.Now())
	})
	if err == nil { // the catalog has lost the abort, or a late request has begun another transaction
		p.p.sim.check.produced(b, receipts[0])
	} else if errors.Is(err, txn.ErrState) {
		p.p.hit("produce after an abort refused")
	}
}

func (t *transaction) firstPartition() topics.Partition {
	return t.records[0].batch.partition()
}

func (p *transactor) addBatchOf(t *transaction, part topics.Partition) *batch {
	w := p.windows[part]
	p.addBatch(part, w)
	b := w.batches[len(w.batches)-1]
	p.p.sim.check.update(func() {
		b.TransactionalID, b.transaction, t.records = t.ID, t, append(t.records, b.records...)
	})
	return b
}

func (t *topicServer) produceChecked(ctx context.Context, b *batch, connected time.Time) (receipts []receipt, err error) {
	err = t.p.sim.check.admits(b.transaction, "produce", func() (err error) {
		receipts, err = t.produce(ctx, []*batch{b}, connected)
		return err
	})
	return receipts, err
}

// ownGroup has no members, and gets offsets only from the transactions of one ID.
func ownGroup(id string) string { return "of-" + id }

func (p *transactor) sendOwnOffset(t *transaction) error {
	k, part := p.p.sim.check, partitions[p.rng.IntN(len(partitions))]
	before := k.topicNow(part.Topic)
	if !before.live() {
		return nil
	}
	offset := groups.PartitionOffset{Partition: part, CommittedOffset: groups.CommittedOffset{Offset: p.rng.Int64N(5)}}
	if err := p.sendOffsets(t, ownGroup(t.ID), groups.Commit{Generation: -1, Offsets: []groups.PartitionOffset{offset}}); err != nil {
		return err
	}
	if k.topicNow(part.Topic) != before {
		return topics.ErrNoTopic // the checks could not tell which topic has the offset
	}
	k.update(func() { t.offset = offsetKey{ownGroup(t.ID), before.id, part} })
	if p.rng.IntN(3) == 0 {
		unstable := k.expectUnstable(t)
		_, err := p.committedOffset(ownGroup(t.ID), part)
		unstable(err)
	}
	return nil
}

// sendOffsets puts the transaction's name in their metadata.
func (p *transactor) sendOffsets(t *transaction, name string, commit groups.Commit) error {
	for i := range commit.Offsets {
		commit.Offsets[i].Metadata = []byte(t.name)
	}
	if p.p.sim.cfg.Hooks.NoGeneration {
		commit.Identity, commit.Generation = membership.Identity{}, -1
	}
	if err := p.within(t, "add offsets", t.ID, func(ctx context.Context, c coordinated) error { return c.AddOffsets(ctx, t.Identity, name) }); err != nil {
		return err
	}
	return p.within(t, "send offsets", name, func(ctx context.Context, c coordinated) error {
		results, err := c.CommitOffsets(ctx, t.Identity, name, commit)
		return cmp.Or(err, cmp.Or(results...))
	})
}

// commitFor commits a member's positions in a transaction of their own.
func (p *transactor) commitFor(m *member, commit groups.Commit) {
	t := p.begin()
	if t == nil {
		return
	}
	accepted := p.p.sim.check.beginCommit(m)
	err := p.sendOffsets(t, groupName, commit)
	for i := 0; err == nil && i < len(commit.Offsets); i++ {
		p.p.hit("group commit in a transaction")
		accepted(commit.Offsets[i].Partition)
	}
	p.ready = p.end(t, err == nil && p.rng.IntN(100) >= p.p.sim.cfg.txns.aborted) && err == nil
}

// end reports whether the request was acknowledged.
func (p *transactor) end(t *transaction, commit bool) bool {
	k, what := p.p.sim.check, "abort"
	checkDropped := k.expectDropped(t)
	if k.update(func() { t.requested = commit }); commit {
		what = "commit"
	}
	err := p.within(t, what, t.ID, func(ctx context.Context, c coordinated) error {
		if !commit {
			defer k.mayAbort(t.ID)()
		}
		return c.End(ctx, t.Identity, commit)
	})
	if checkDropped(err); err == nil && commit {
		k.commitAcknowledged(t)
	}
	return err == nil
}
