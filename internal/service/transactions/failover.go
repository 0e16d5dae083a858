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

// lostIn reports whether a stored record lacks requests that this process has answered.
func (k *knownID) lostIn(p *txn.Producer) bool {
	wentBack := p.Serial < k.Serial || p.Number < k.Number
	if wentBack {
		return true
	}
	if p.ProducerID != k.ProducerID {
		return false // the epochs of different producer IDs cannot be compared
	}
	if p.Epoch != k.Epoch {
		return p.Epoch < k.Epoch
	}
	// A timeout after the failover raises the Serial, and may repeat the epoch of a lost request.
	// The two epochs then differ only in who may ask for them.
	return !sameIdentity(p.Previous, k.Previous)
}

func sameIdentity(a, b *txn.Identity) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// fenceLost fences a producer whose stored record lacks requests. last is what it was last told.
func (b *batch) fenceLost(p *txn.Producer, last txn.Identity) {
	b.fenced = append(b.fenced, fencing{p.ID, "the database has lost some of its requests"})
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
		if err := c.rereadKnown(ctx, &c.lanes[i], session); err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		checked[i] = session
	}
	return failures
}

// rereadKnown applies fenceLost to the cached IDs that need it, and then tells later coordinators so.
func (c *Coordinator) rereadKnown(ctx context.Context, l *lane, session catalog.Session) error {
	markChecked := func(b *batch, _ *txn.Producer) error {
		if b.Head.Session == session && !b.missedChange() {
			b.MarkChecked()
		}
		return nil
	}
	var requests []*request
	err := l.turn.with(ctx, func() error {
		for _, id := range slices.Sorted(maps.Keys(l.known)) {
			requests = append(requests, &request{id: id, apply: func(*batch, *txn.Producer) error { return nil }})
		}
		if l.watched.Exists() {
			requests = append(requests, &request{apply: markChecked})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.writeInPages(ctx, l, requests)
}

// missedChange reports whether a restart or failover may have lost requests that only an earlier
// coordinator saw. One that has held the lane since before the change has seen them all.
func (b *batch) missedChange() bool {
	heldThroughout := b.lane.watched == b.lane.loaded
	return b.Unchecked() && !heldThroughout
}

// inDoubt reports whether a record may lack requests that only an earlier coordinator saw.
func (b *batch) inDoubt(p *txn.Producer) bool {
	known := b.lane.known[p.ID]
	alreadyVerified := known != nil && known.vouched && known.Serial == p.Serial
	if alreadyVerified {
		return false
	}
	writtenSinceChange := p.Session == b.Head.Session
	if writtenSinceChange {
		return false
	}
	return b.missedChange()
}

// commitInDoubt reports whether a commit must be refused because its transaction may lack requests.
// After a mere restart, only lost group offsets matter: checkRows covers the rows. A producer without
// offsets may then commit, because Flink cannot repeat its work.
func (b *batch) commitInDoubt(p *txn.Producer) bool {
	if !b.inDoubt(p) {
		return false
	}
	return p.Consumes || b.Head.Promoted
}

// fencing is logged, because Kafka's clients blame a newer producer for every one.
type fencing struct{ id, cause string }

// The causes that are not a certain loss.
const (
	requestsInDoubt = "the database and the coordinator both restarted or changed, so requests may have been lost"
	rowsInDoubt     = "a writer was replaced after the database restarted or failed over, so records may have been lost"
	offsetsLost     = "the database may have lost its group offsets"
)

// fence aborts p's transaction, raises its epoch, and returns the error for its request.
func (b *batch) fence(p *txn.Producer, cause string) error {
	*p = b.TimeOut(*p)
	b.fenced = append(b.fenced, fencing{p.ID, cause})
	return fmt.Errorf("transactional ID %q: %s: %w", p.ID, cause, txn.ErrFenced)
}

// A failover can also lose mirrored rows, which then exist only on their owner's disk. A transaction that
// was open at that time commits once they are published, and is aborted if the owner is replaced first.

// shardStates is what is known about the rows from before the current database session.
type shardStates struct {
	unverified []segment.Chain
	losses     []txn.SuspectShard

	prefix topic.Prefix
	epoch  segment.Epoch
	shards uint32
}

// spansFailover reports whether the transaction that p commits may have rows from an earlier
// database session. Such a commit needs the shardStates.
func (b *batch) spansFailover(p *txn.Producer) bool {
	if running, _ := b.Head.Find(p.Number); running.Incomplete {
		return true
	}
	// What looks like a repeat may be meant for a later transaction that was lost.
	looksRepeated := p.State == txn.CompleteCommit
	return looksRepeated && b.inDoubt(p)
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
		if s.unverified, err = stranded.UnverifiedChains(ctx, c.broker.Catalog()); err != nil {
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
	mayLackPartitions := b.inDoubt(p)
	for _, suspect := range b.shards.losses {
		beganBeforeLoss := p.Number < suspect.Next[p.Number.Lane()]
		if !beganBeforeLoss {
			continue
		}
		if mayLackPartitions || b.shards.includes(p, suspect.Shard, suspect.Shards) {
			return b.fence(p, rowsInDoubt)
		}
	}
	for _, chain := range b.shards.unverified {
		precedesTransaction := chain.Epoch < p.LogEpoch
		if precedesTransaction {
			continue
		}
		shardCountUnknown := chain.Epoch != b.shards.epoch
		if mayLackPartitions || shardCountUnknown || b.shards.includes(p, chain.Shard, b.shards.shards) {
			return awaitedShardError(chain.Shard)
		}
	}
	return nil
}

// awaitedShardError is retried like broker.ErrBusy.
type awaitedShardError segment.Shard

func (e awaitedShardError) Error() string {
	return fmt.Sprintf("the database restarted or failed over, and the commit waits until the writer of shard %d has uploaded its earlier rows; retry, and restart that writer if it is down", uint32(e))
}

func (awaitedShardError) Unwrap() error { return broker.ErrBusy }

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
