package transactions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/segment"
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

// fenceAllLost fences those producers without waiting for their next request, which may go to a later
// coordinator. checked has the session in which that was last done for each lane.
func (c *Coordinator) fenceAllLost(ctx context.Context, checked *[txn.Lanes]catalog.Session) (failures error) {
	session, err := c.broker.Catalog().Session(ctx)
	if err != nil {
		return err
	}
	for i := range c.lanes {
		if checked[i] == session {
			continue
		}
		err := c.rereadKnown(ctx, &c.lanes[i])
		if failures = errors.Join(failures, err); err == nil {
			checked[i] = session
		}
	}
	return failures
}

// rereadKnown applies fenceLost to the cached IDs that need it.
func (c *Coordinator) rereadKnown(ctx context.Context, l *lane) error {
	var requests []*request
	err := l.turn.with(ctx, func() error {
		for _, id := range slices.Sorted(maps.Keys(l.known)) {
			requests = append(requests, &request{id: id, apply: func(*batch, *txn.Producer) error { return nil }})
		}
		return nil
	})
	for page := range slices.Chunk(requests, maxBatch) {
		if err == nil {
			err = c.writeOwn(ctx, l, page)
		}
	}
	return err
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
	return fmt.Errorf("a database failover may have lost requests or records of transactional ID %q: %w", p.ID, txn.ErrFenced)
}

// A failover can also lose mirrored rows, which then exist only on their owner's disk. A transaction that
// was open at that time commits once they are published, and is aborted if the owner is replaced first.

// shardStates is what is known about the rows from before the current database session.
type shardStates struct {
	unverified []segment.Chain
	losses     []txn.Loss

	prefix topic.Prefix
	epoch  segment.Epoch
	shards uint32
}

// spansFailover reports whether a commit needs the shardStates. One that looks like a repeat may be
// meant for a later transaction that was lost.
func (b *batch) spansFailover(p *txn.Producer) bool {
	running, _ := b.Head.Find(p.Number)
	return running.Incomplete || p.State == txn.CompleteCommit && b.inDoubt(p)
}

func (c *Coordinator) readShardStates(ctx context.Context, session catalog.Session) (*shardStates, error) {
	prefix, err := c.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	table, err := mirrortable.Of(ctx, c.broker.Catalog())
	if err != nil {
		return nil, err
	}
	ctx, current := catalog.Within(ctx, session), c.broker.As(broker.Caller{})
	s := &shardStates{prefix: prefix, epoch: current.Epoch(), shards: current.Shards()}
	if table.Known() == mirrortable.Enabled { // otherwise nobody retires the mark of a dead writer
		if s.unverified, err = stranded.UnverifiedChains(ctx, c.broker.State(), session); err != nil {
			return nil, err
		}
	}
	// The losses are read second, because a takeover turns an unverified chain into one.
	s.losses, err = txn.ReadLosses(ctx, c.broker.State())
	return s, err
}

// checkRows returns nil once a failover cannot have lost rows of p's transaction, and fences p if it may have.
func (b *batch) checkRows(p *txn.Producer) error {
	if !b.spansFailover(p) {
		return nil
	}
	s, anywhere := b.shards, b.inDoubt(p) // its record may lack partitions
	for _, l := range s.losses {
		if p.Number < l.Next[p.Number.Lane()] && (anywhere || s.includes(p, l.Shard, l.Shards)) {
			return b.fence(p)
		}
	}
	i := slices.IndexFunc(s.unverified, func(c segment.Chain) bool {
		return c.Epoch >= p.LogEpoch && (anywhere || c.Epoch != s.epoch || s.includes(p, c.Shard, s.shards))
	})
	if i >= 0 {
		return fmt.Errorf("%w: the database restarted or failed over, and the commit waits until the writer of shard %d has uploaded its earlier rows; retry, and restart that writer if it is down",
			broker.ErrBusy, s.unverified[i].Shard)
	}
	return nil
}

// includes reports whether p's transaction has a partition in one of so many shards.
func (s *shardStates) includes(p *txn.Producer, shard segment.Shard, shards uint32) bool {
	for _, t := range p.Topics {
		for partition := range t.After {
			if segment.ShardOf(s.prefix.Stream(t.Name, partition), shards) == shard {
				return true
			}
		}
	}
	return false
}
