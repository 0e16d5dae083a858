package transactions

import (
	"sync"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// If an outage fails every request that would have begun a transaction, librdkafka still aborts it, and
// treats a refusal as fatal. But an abort can also follow a commit whose response was lost, and success
// would then make the application repeat committed work. So an abort without an open transaction succeeds
// only if this process has seen the producer try to begin one since its last commit.

// attempts remembers which producers have tried that. The zero value is ready.
type attempts struct {
	mu         sync.Mutex
	byProducer map[txn.Identity]attempt
}

type attempt struct {
	committed txn.Number // the last commit that this process has acknowledged
	conn      uint64     // the serial of the newest connection that has sent a commit
	begun     bool
}

func (a *attempts) noteCommit(from txn.Identity, conn Connection, n txn.Number) {
	a.update(from, func(last *attempt) { *last = attempt{committed: n, conn: max(last.conn, conn.serial)} })
}

// noteAdd records a failed request. One on an older connection may belong to the committed transaction.
func (a *attempts) noteAdd(from txn.Identity, conn Connection, err error) {
	if err == nil {
		return
	}
	a.update(from, func(last *attempt) { last.begun = last.begun || conn.serial >= last.conn })
}

// update forgets all producers when there are too many. Active ones return with their next commit.
func (a *attempts) update(from txn.Identity, change func(*attempt)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byProducer == nil || len(a.byProducer) > maxSenders {
		a.byProducer = map[txn.Identity]attempt{}
	}
	last := a.byProducer[from]
	change(&last)
	a.byProducer[from] = last
}

// failedToBegin reports whether the producer's latest transaction has left no trace in its record.
func (a *attempts) failedToBegin(p *txn.Producer) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := a.byProducer[p.Identity]
	followsCommit := p.State == txn.CompleteCommit && p.Number == last.committed
	return last.begun && (p.State == txn.Empty || followsCommit)
}
