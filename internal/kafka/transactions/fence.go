package transactions

import (
	"context"
	"math"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// A producer that is fenced for a loss gets txn.ErrLost until its ID is initialised again. Many clients
// then abort by asking for a new epoch, and repeat their work. That succeeds only for Producer.Previous,
// which is cleared if they would repeat a committed transaction, or overlook an undone one.

// fencing is logged and counted, because Kafka's responses cannot name the cause.
type fencing struct {
	id    string
	cause txn.Cause
}

// Fenced returns how many producers were fenced through no fault of their own, for every cause.
func (c *Coordinator) Fenced() map[txn.Cause]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := map[txn.Cause]int64{}
	for cause := range txn.Causes() { // an alert sees an increase only if the zero was reported
		counts[cause] = c.fenced[cause]
	}
	return counts
}

func (c *Coordinator) reportFenced(ctx context.Context, f fencing) {
	c.broker.Options().Logger.WarnContext(ctx, "fenced a transactional producer; start it again", "transactional_id", f.id, "cause", txn.Causes()[f.cause])
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fenced[f.cause]++
}

// checkSender refuses anyone but the ID's current producer, and fences one whose requests may be lost.
func (c *Coordinator) checkSender(b *batch, p *txn.Producer, from txn.Identity, commit bool) error {
	if !p.Exists() && b.Now.Sub(b.Head.Undone) < IDRetention {
		return c.fenceDropped(b, p, from, commit)
	}
	if p.FencedFor.Loses() || !b.inDoubt(p) {
		return p.Check(from)
	}
	// The database may have lost the sender's epoch, or the commit that would have prevented its timeout.
	timedOut := p.State == txn.CompleteAbort && sameIdentity(p.Previous, &from)
	replaced := from.Epoch < p.Epoch && !timedOut
	if replaced || from.ProducerID != p.ProducerID {
		return p.Check(from)
	}
	mayHaveCommitted := commit && p.State == txn.CompleteCommit
	if mayHaveCommitted || p.Check(from) != nil {
		return b.fenceFatally(p, from, txn.RequestsInDoubt)
	}
	return b.fence(p, txn.RequestsInDoubt)
}

// fence aborts p's transaction, and returns the error for its request. The producer can get a new epoch.
func (b *batch) fence(p *txn.Producer, cause txn.Cause) error {
	*p = b.Fence(*p, cause)
	b.fenced = append(b.fenced, fencing{p.ID, cause})
	return p.Check(p.Identity)
}

// fenceFatally is fence, except that only a new producer can use the ID. last is the producer's identity.
func (b *batch) fenceFatally(p *txn.Producer, last txn.Identity, cause txn.Cause) error {
	if p.State == txn.Ongoing {
		b.Abort(p)
	}
	if !p.Exists() {
		p.State = txn.Empty
	}
	p.Identity, p.Previous, p.FencedFor = last, nil, cause
	p.Epoch = min(last.Epoch, math.MaxInt16-1) + 1
	b.Put(p)
	b.fenced = append(b.fenced, fencing{p.ID, cause})
	return p.Check(last)
}

// fenceDropped stores the fencing of an ID that a rebuild has dropped. The sender's producer ID cannot
// be verified and may be another client's, so the record gets a new one.
func (c *Coordinator) fenceDropped(b *batch, p *txn.Producer, from txn.Identity, commit bool) error {
	err := b.fenceFatally(p, c.newIdentity(from.ID), txn.Rebuild)
	if !commit { // so its transaction has certainly not committed
		p.Previous = &from
		b.Put(p)
	}
	return err
}
