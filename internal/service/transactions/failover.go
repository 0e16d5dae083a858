package transactions

import (
	"fmt"
	"math"

	"github.com/strandline/strandline/internal/state/txn"
)

// A database failover can lose acknowledged requests. Their producer would then commit only the rest of its
// transaction, so it is fenced. A coordinator that has outlived the failover knows which producers those are.

// fenceLost fences a producer whose stored record is older than the one it was last answered from.
func (b *batch) fenceLost(p *txn.Producer, last txn.Identity) {
	if p.State == txn.Ongoing {
		b.Abort(p)
	}
	p.ProducerID, p.Epoch, p.Previous = last.ProducerID, min(last.Epoch, math.MaxInt16-1)+1, nil
	b.Put(p)
}

// inDoubt reports whether a record is from before a recent restart or failover, and this process had not seen it then.
func (b *batch) inDoubt(p *txn.Producer) bool {
	if k := b.lane.known[p.ID]; k != nil && k.vouched && k.Serial == p.Serial {
		return false
	}
	return p.Session != b.Head.Session && b.Now.Sub(b.Head.SessionSince) < MaxTimeout
}

func (b *batch) fence(p *txn.Producer) error {
	*p = b.TimeOut(*p)
	return fmt.Errorf("a database failover may have lost requests of transactional ID %q: %w", p.ID, txn.ErrFenced)
}
