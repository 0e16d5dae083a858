package transactions

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// InitProducer aborts an ID's open transaction, fences its producer, and returns the next identity. A new
// producer sends -1 as its producer ID and epoch. One that sends its own (KIP-360) must not be fenced.
func (s *Session) InitProducer(ctx context.Context, from txn.Identity, timeout time.Duration) (txn.Identity, error) {
	grant, err := s.checkID(from.ID, toProduce)
	if err != nil {
		return txn.Identity{}, err
	}
	if (from.ProducerID == -1) != (from.Epoch == -1) {
		return txn.Identity{}, fmt.Errorf("%w: send both a producer ID and an epoch, or neither", ErrID)
	}
	if timeout <= 0 || timeout > txn.MaxTimeout {
		return txn.Identity{}, ErrTimeout
	}
	if err := s.enable(ctx, txn.LaneOf(from.ID)); err != nil {
		return txn.Identity{}, err
	}
	var next txn.Identity
	err = s.submit(ctx, &request{id: from.ID, apply: func(b *batch, p *txn.Producer) error {
		fromPrevious := sameIdentity(p.Previous, &from)
		if fromPrevious && p.Epoch < math.MaxInt16 {
			b.resumeEpoch(p, timeout)
			next = p.Identity
			return nil
		}
		mayRaiseEpoch := from.Epoch == -1 || from == p.Identity || fromPrevious
		if p.Exists() && !mayRaiseEpoch {
			return fmt.Errorf("transactional ID %q: %w", from.ID, txn.ErrFenced)
		}
		if err := s.checkCovers(grant, *p); err != nil {
			return err
		}
		s.nextEpoch(b, p, from)
		p.Timeout, next = timeout, p.Identity
		b.Put(p)
		return nil
	}})
	if err != nil {
		return txn.Identity{}, err
	}
	if err := s.broker.Parts().Cuts.Start(ctx); err != nil {
		return txn.Identity{}, err
	}
	return next, nil
}

// resumeEpoch gives the current epoch to the previous identity, which has timed out or repeats its
// request. A record from an earlier database session is stored again, which ends any doubt about it.
func (b *batch) resumeEpoch(p *txn.Producer, timeout time.Duration) {
	if p.State == txn.Ongoing {
		return // a delayed repeat must not disturb the transaction that has begun since
	}
	fromEarlierSession := p.Session != b.Head.Session
	if p.State == txn.CompleteAbort || fromEarlierSession || p.FencedFor.Loses() {
		p.FencedFor = ""
		p.State, p.Started, p.Timeout = txn.Empty, time.Time{}, timeout
		b.Put(p)
	}
}

// nextEpoch fences the current producer. An ID that is new, or has used up its epochs, gets a new producer ID.
func (c *Coordinator) nextEpoch(b *batch, p *txn.Producer, from txn.Identity) {
	if p.State == txn.Ongoing {
		if b.Abort(p); from.Epoch == -1 {
			p.Epoch++ // as in Kafka
		}
	}
	if p.Exists() && p.Epoch < math.MaxInt16-1 {
		p.Epoch++
	} else {
		p.Retired, p.Identity = p.ProducerID, c.newIdentity(from.ID)
	}
	p.State, p.Started, p.Previous, p.FencedFor = txn.Empty, time.Time{}, nil, ""
	if from.Epoch != -1 {
		p.Previous = &from
	}
}

func (c *Coordinator) newIdentity(id string) txn.Identity {
	return txn.Identity{ID: id, ProducerID: int64(xxhash.Sum64String(c.broker.Options().NewID()) >> 1)}
}

// enable records in the bucket that the deployment has transactions.
func (c *Coordinator) enable(ctx context.Context, l txn.Lane) error {
	if _, err := c.coordinates(ctx, l); err != nil || c.enabled.Load() {
		return err
	}
	return c.enabling.with(ctx, func() error {
		if c.enabled.Load() {
			return nil
		}
		if err := journal.BatchResumable(ctx, c.markUsed); err != nil {
			return fmt.Errorf("enable transactions: %w", err)
		}
		c.enabled.Store(true)
		return nil
	})
}

func (c *Coordinator) markUsed(ctx context.Context) error {
	state := c.broker.State()
	if _, err := state.GetState(ctx, statetable.RebuildTransactions); err == nil {
		return journal.Resume(ctx, state, func(key string) bool { return key == statetable.RebuildTransactions })
	} else if !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	_, err := state.UpdateState(ctx, catalog.StateChange{Key: statetable.RebuildTransactions, Value: []byte("true"), Expect: catalog.AnyVersion})
	return err
}
