package topics

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// outcomeAge limits how long an outcome is used that the database may have lost.
const outcomeAge = time.Second

// openTransactions has every open transaction with rows in this writer's partitions. The writer has
// either verified its batches, or listed it after taking the shard. Ended ones remain for a while.
type openTransactions struct {
	listing chan struct{} // held during listOpen's queries
	waits   Waits
	// witnessed is the last database session in which checkNotReopened found the catalog current.
	witnessed atomic.Pointer[catalog.Session]

	mu         sync.Mutex
	listed     map[segment.Shard]broker.Log
	reopened   int // of the view that they were listed in
	byNumber   map[txn.Number]openTransaction
	byProducer map[int64]txn.Number
	swept      instant
}

type openTransaction struct {
	txn.Producer
	connected map[clientBroker]time.Time // Produce.Connected of its first batch for each
}

func newOpenTransactions() *openTransactions {
	return &openTransactions{listing: make(chan struct{}, 1), byNumber: map[txn.Number]openTransaction{}, byProducer: map[int64]txn.Number{}}
}

// put merges p with what is known about its transaction. connected is Produce.Connected of a batch for a
// broker, or zero. put returns that of the transaction's first batch for the same broker.
func (o *openTransactions) put(p txn.Producer, to clientBroker, connected time.Time, outcomes *txn.View) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.swept.olderThan(outcomeAge) {
		o.swept.set()
		maps.DeleteFunc(o.byNumber, func(n txn.Number, _ openTransaction) bool { return outcomes.Of(n) != txn.Open })
		maps.DeleteFunc(o.byProducer, func(_ int64, n txn.Number) bool { return outcomes.Of(n) != txn.Open })
	}
	old := o.byNumber[p.Number]
	t := openTransaction{p, old.connected}
	mayLackPartitions := old.MayLackPartitions || t.MayLackPartitions
	if old.Serial > t.Serial {
		t.Producer = old.Producer
	}
	t.MayLackPartitions = mayLackPartitions
	if t.connected == nil {
		t.connected = map[clientBroker]time.Time{}
	}
	if t.connected[to].IsZero() {
		t.connected[to] = connected
	}
	o.byNumber[t.Number], o.byProducer[t.ProducerID] = t, t.Number
	return t.connected[to]
}

// ofProducer returns the zero value if the producer has none.
func (o *openTransactions) ofProducer(id int64) txn.Producer {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byNumber[o.byProducer[id]].Producer
}

func (o *openTransactions) get(n txn.Number) txn.Producer {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byNumber[n].Producer
}

// before returns the transactions that may have rows in a partition up to a position, each with its lower bound.
func (o *openTransactions) before(p *partition, last segment.Pos) (found map[uint64]segment.Pos) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for n, t := range o.byNumber {
		if after, ok := t.MayInclude(p.record.Load().ID, p.index); ok && after.Less(last) {
			if found == nil {
				found = map[uint64]segment.Pos{}
			}
			found[uint64(n)] = after
		}
	}
	return found
}

// hasListed reports whether listOpen has nothing to do.
func (s *Service) hasListed(log broker.Log) bool {
	o, reopened := s.transactions, s.broker.Outcomes().Cached().Reopened
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.listed[log.Chain().Shard] == log && o.reopened >= reopened
}

// listOpen finds the transactions that a log's earlier owners have verified. It does so once for all
// the logs that the writer has, with at most two queries if no transaction is open, and again if one is reopened.
func (s *Service) listOpen(ctx context.Context, log broker.Log) error {
	o := s.transactions
	if s.hasListed(log) {
		return nil
	}
	select {
	case o.listing <- struct{}{}:
		defer func() { <-o.listing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if wakeup.Yield(ctx); s.hasListed(log) {
		return nil
	}
	e, owned := s.broker.As(broker.Caller{}), map[segment.Shard]broker.Log{}
	for shard := range segment.Shard(e.Shards()) {
		owned[shard] = s.broker.LogOf(segment.Chain{Epoch: e.Epoch(), Shard: shard})
	}
	owned[log.Chain().Shard] = log
	outcomes, err := s.locatableOutcomes(ctx)
	if err != nil {
		return err
	}
	open, err := txn.LocateOpen(ctx, s.broker.Catalog(), &outcomes.Heads)
	if err != nil {
		return err
	}
	for _, p := range open {
		o.put(p, clientBroker{}, time.Time{}, outcomes)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.listed, o.reopened = owned, outcomes.Reopened
	return nil
}

// locatableOutcomes returns a new view in which every open transaction with rows is running.
func (s *Service) locatableOutcomes(ctx context.Context) (*txn.View, error) {
	view, err := s.broker.Outcomes().Refresh(ctx)
	if err != nil {
		return nil, err
	}
	outdated, err := txn.VoidLostBegins(ctx, s.broker.Catalog(), &view.Heads)
	if err != nil || !outdated {
		return view, err
	}
	return s.broker.Outcomes().Refresh(ctx)
}

// ended makes no query.
func (s *Service) ended(transaction uint64) bool {
	return s.broker.Outcomes().Cached().Of(txn.Number(transaction)) != txn.Open
}

// forgetMark changes when rows are erased, and when aborts are forgotten, whose rows then read as
// committed. Rows that were read under another mark must be read again.
type forgetMark struct {
	forgets  uint64
	erasures erasure.Stamp
}

func (s *Service) forgetMark() (m forgetMark) {
	m.erasures = s.broker.Erasures().Cached()
	lanes := &s.broker.Outcomes().Cached().Lanes
	for i := range lanes {
		m.forgets += lanes[i].Forgets
	}
	return m
}
