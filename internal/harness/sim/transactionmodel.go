package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// transactionModel is what producers have asked for, and what the catalog has decided. Sim.applying guards it.
type transactionModel struct {
	all       []*transaction
	byName    map[string]*transaction
	latest    map[txn.Identity]*transaction
	timeouts  map[string]time.Duration  // by transactional ID
	aborting  map[string]int            // likewise: requests in service that may abort its transaction
	inits     map[string]int            // likewise: requests for an epoch that have arrived
	initsDone map[string]int            // likewise: those that have succeeded
	producers map[string]txn.Producer   // likewise: the last stored record, in the recommended configuration
	cuts      []*journal.TransactionCut // that have reached the bucket

	view       txn.View
	versions   [txn.Lanes]int64 // of its heads
	decisions  []*decision
	byNumber   map[txn.Number]*decision
	commits    int
	replacedAt time.Time // when the catalog last was
}

func newTransactionModel() transactionModel {
	return transactionModel{
		byName: map[string]*transaction{}, latest: map[txn.Identity]*transaction{}, timeouts: map[string]time.Duration{},
		aborting: map[string]int{}, inits: map[string]int{}, byNumber: map[txn.Number]*decision{},
		initsDone: map[string]int{}, producers: map[string]txn.Producer{},
	}
}

// transaction is one as its producer sees it.
type transaction struct {
	txn.Identity
	name    string
	records []*record
	offset  offsetKey // zero unless it has one in its ownGroup

	requested, acknowledged bool      // its commit
	decision                *decision // that committed it, or nil
	order                   int       // of that commit
	inBucket                bool      // see noteSafeCommits
}

// offsetKey names a group's offset in one life of a topic.
type offsetKey struct {
	group, topicID string
	topics.Partition
}

func (t *transaction) committed() bool {
	return t.decision != nil && t.decision.outcome == txn.Committed
}

// decision is a transaction as the catalog has it. Nil stands for that of a plain record.
type decision struct {
	number            txn.Number
	id                string
	started, deadline time.Time

	outcome txn.Outcome
	former  txn.Outcome // before the catalog was last replaced
	// forgotten means that it is aborted, but that any row of it would read as committed.
	forgotten bool
	// beginVanished means that a promotion has undone its unacknowledged begin, so its number must become void.
	beginVanished bool
	// lackedBy is the standby that was disconnected when the transaction last ended, or nil.
	lackedBy *memory.Snapshot

	wasCommitted, wasAborted, wasHidden bool
	abortRequested, abortedByOperator   bool
}

func (d *decision) String() string {
	return fmt.Sprintf("transaction %d of %s is %s", d.number, d.id, d.outcome)
}

func (d *decision) visible() bool    { return d == nil || d.outcome == txn.Committed }
func (d *decision) everHidden() bool { return d != nil && d.wasHidden }

// transaction returns nil for a plain record.
func (r *record) transaction() *transaction {
	if r.batch == nil {
		return nil
	}
	return r.batch.transaction
}

// update changes or reads the model between steps.
func (k *checker) update(do func()) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	do()
}

func (k *checker) began(id txn.Identity, timeout time.Duration) *transaction {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	m := &k.txns
	t := &transaction{Identity: id, name: fmt.Sprint(id.ID, "#", len(m.all))}
	m.all, m.byName[t.name], m.latest[id], m.timeouts[id.ID] = append(m.all, t), t, t, timeout
	return t
}

// mayAbort precedes a request that may abort an ID's transaction. Its write can arrive after served is called.
func (k *checker) mayAbort(id string) (served func()) {
	k.update(func() { k.txns.aborting[id]++ })
	return func() {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		k.txns.aborting[id]--
		for _, d := range k.txns.decisions {
			d.abortRequested = d.abortRequested || d.id == id
		}
	}
}

func (k *checker) storedProducer(id string) txn.Producer {
	found, err := txn.ReadProducers(context.Background(), k.sim.cat, id)
	if err != nil {
		k.violated("format", "%v", err)
	}
	return found[id]
}

// unproven reports whether salvage cannot know that a record's transaction has committed.
func (k *checker) unproven(r *record) bool {
	t := r.transaction()
	return t != nil && (!t.committed() || t.decision.number <= k.txns.view.Lanes[t.decision.number.Lane()].Forgotten)
}

// readLanes decodes the lanes that have changed.
func (k *checker) readLanes() error {
	m, ctx := &k.txns, context.Background()
	page, err := k.sim.cat.ListState(ctx, txn.HeadKeys, "", txn.Lanes)
	if err != nil {
		return err
	}
	heads, err := txn.DecodeHeads(slices.DeleteFunc(page.Records, func(r catalog.StateRecord) bool { return slices.Contains(m.versions[:], r.Version) }), page.Now)
	for l := txn.Lane(0); err == nil && l < txn.Lanes; l++ {
		h, was := heads.Lanes[l], m.view.Lanes[l]
		if h.Version == 0 {
			continue
		}
		m.view.Lanes[l], m.versions[l] = h, h.Version
		m.view.Ranges[l], err = txn.ReadRanges(ctx, k.sim.cat, l, 0)
		for _, r := range h.Open {
			if m.byNumber[r.Number] == nil {
				d := &decision{number: r.Number, id: r.ID, started: r.Started, deadline: r.Started.Add(m.timeouts[r.ID])}
				m.byNumber[r.Number], m.decisions = d, append(m.decisions, d)
			} else if was.Version != 0 && r.Number >= was.Next {
				k.violated(ruleAtomic, "number %d is issued again, to %s", r.Number, r.ID)
			}
		}
	}
	return err
}

// readTransactions follows every change of a lane, and the replacement of the catalog.
func (k *checker) readTransactions(replaced bool) {
	m := &k.txns
	if replaced {
		m.view, m.versions, m.replacedAt = txn.View{}, [txn.Lanes]int64{}, time.Now()
	}
	if err := k.readLanes(); err != nil {
		k.violated("format", "%v", err)
	}
	for _, d := range m.decisions {
		was := d.outcome
		if d.outcome = m.view.Of(d.number); replaced {
			d.former = was
		} else if was == txn.Open && d.outcome != txn.Open {
			d.lackedBy = k.sim.db.standby.Load()
			k.decided(d)
		}
		if d.forgotten = d.outcome == txn.Committed && !d.wasCommitted; d.forgotten {
			d.outcome = txn.Aborted
		}
		if !replaced && was != txn.Open && was != d.outcome && (!was.Hidden() || !d.outcome.Hidden()) {
			k.violated(ruleAtomic, "%v, and was %s", d, was)
		}
		d.wasAborted, d.wasHidden = d.wasAborted || d.outcome == txn.Aborted, d.wasHidden || d.outcome.Hidden()
	}
	k.epochsJustified(replaced)
}
