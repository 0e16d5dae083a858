package sim

import (
	"context"
	"slices"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/segment"
)

// Flink finds the transactions that a failed job left open in one of two ways. It tries IDs until one
// gets epoch 0, or it lists them.

// expectFirstEpoch precedes a request for an epoch, and returns the check of its result.
func (k *checker) expectFirstEpoch(id string) func(epoch int16) {
	k.update(func() { k.txns.inits[id]++ })
	return func(epoch int16) {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		k.txns.initsDone[id]++
		if k.txns.inits[id] == 1 && epoch != 0 && k.originalCatalog() {
			k.violated(ruleFound, "the first request of %s got epoch %d", id, epoch)
		}
	}
}

// findAbandoned looks for a transaction from a new process, at its coordinator and in one of its partitions.
func (p *transactor) findAbandoned(t *transaction) {
	clear(p.leaders)
	part := t.firstPartition()
	// The checks are in the requests, and a failure promises nothing.
	_ = p.do("list transactions", t.ID, func(ctx context.Context, to *topicServer) error { return to.listTransactions(ctx, t.ID) })
	_ = p.do("describe producers", streamOf(part), func(ctx context.Context, to *topicServer) error { return to.describeProducers(ctx, t, part) })
}

func listIDs(ctx context.Context, s *transactions.Session, q transactions.ListQuery) (all []txn.Producer, _ error) {
	err := s.List(ctx, q, func(p txn.Producer) error {
		all = append(all, p)
		return nil
	})
	return all, err
}

// listTransactions checks that a coordinator lists a transaction that is open throughout the request.
func (t *topicServer) listTransactions(ctx context.Context, id string) error {
	k, session := t.p.sim.check, t.session()
	chain := segment.Chain{Epoch: session.Epoch(), Shard: shardOf(id, max(session.Shards(), 1))}
	log, before := t.stack.Broker.LogOf(chain), k.storedProducer(id)
	listed, err := listIDs(ctx, t.stack.Transactions.For(session, transactions.Connection{}), transactions.ListQuery{OnlyOpen: true})
	if err != nil || !log.Exists() || log != t.stack.Broker.LogOf(chain) {
		return err
	}
	same := func(p txn.Producer) bool { return p.ID == id && p.State == txn.Ongoing && p.Number == before.Number }
	k.update(func() {
		switch {
		case !same(before) || !same(k.storedProducer(id)):
		case slices.ContainsFunc(listed, same):
			k.sim.cover.hitLocked(k.sim, "open transaction listed")
		case k.originalCatalog():
			k.violated(ruleFound, "the coordinator of %s does not list its open transaction %d", id, before.Number)
		}
	})
	return nil
}

// describeProducers checks that a partition's leader reports a transaction that is open and has a record there.
func (t *topicServer) describeProducers(ctx context.Context, of *transaction, part topics.Partition) error {
	r, log := t.p.sim.check.beginIsolated(part), t.stack.Broker.StreamLog(streamOf(part))
	end, _, err := t.topics().ListOffset(ctx, part, topics.Latest)
	if err != nil {
		return err
	}
	all, errs := t.topics().Producers(ctx, []topics.Partition{part})
	if errs[0] != nil || !t.p.alive() || log != t.stack.Broker.StreamLog(streamOf(part)) || !t.leads(streamOf(part)) {
		return errs[0]
	}
	r.update(func() {
		if slices.ContainsFunc(all[0], func(s topics.ProducerState) bool { return s.ID == of.ProducerID && s.TransactionStart >= 0 }) {
			r.sim.cover.hitLocked(r.sim, "open transaction described")
		} else if e := r.openRecord(of, end); e != nil && r.originalCatalog() {
			r.violated(ruleFound, "the producers of %q lack that of %q at offset %d, and %v", e.stream, short(e.payload), e.offset, e.decision)
		}
	})
	return nil
}

// openRecord returns a live record of a transaction below an offset, or nil if it has none or has ended.
func (r isolatedRead) openRecord(t *transaction, below int64) *entry {
	return r.findEntry(r.part, r.lifeSince(r.part, r.topic), func(v memory.View, e *entry) bool {
		return e.transaction() == t && e.decision != nil && e.decision.outcome == txn.Open && e.offset < below && !e.wasDead && r.isReadable(v, e)
	})
}
